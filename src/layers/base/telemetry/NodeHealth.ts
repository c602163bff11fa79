/**
 * Computes the answers to `/healthz` and `/readyz`, for the whole life of the process.
 *
 * Health says whether to keep the process running. Readiness says whether to send requests to the node. A
 * node becomes ready when it serves clients and has caught up with a leader. It stays ready as long as
 * `NodeStatus` shows no problem.
 * Proof: `test/layers/base/telemetry/NodeHealth.test.ts`, `test/e2e/Readiness.test.ts`.
 */

import * as PrintableText from "../../../domain/PrintableText.ts"
import { textOf, type Unready } from "../../../domain/replication/engine/Readiness.ts"
import { type NodeStatus, unreadyOf } from "../../../services/node/NodeStatus.ts"

/** The result of a health or readiness check. `text` is the one-line body of the HTTP response. */
export interface Verdict {
  readonly isGood: boolean
  readonly text: string
}

const good: Verdict = { isGood: true, text: "ok" }
const bad = (text: string): Verdict => ({ isGood: false, text: PrintableText.inLine(text) })

/** The mutable health state of the node. Each `sealog serve` and each embedded node has one instance. */
export class NodeHealth {
  private waitsFor: string | undefined = undefined
  private node: NodeStatus["Service"] | undefined = undefined
  private isStandby = false
  private isServing = false
  private isStopping = false

  /** Records that the node is waiting to join a cluster. `detail` says what it is waiting for. */
  waiting(detail: string): void {
    this.waitsFor = detail
  }

  /** Records whether the process waits for the seat of a log in a database. */
  standingBy(isStandby: boolean): void {
    this.isStandby = isStandby
  }

  /** Records that the node has passed all of its start-up checks. */
  opened(node: NodeStatus["Service"]): void {
    this.node = node
  }

  /** Records that the node serves clients, and has caught up with a leader. */
  serving(): void {
    this.isServing = true
  }

  /** Records that the node was asked to stop. */
  stopping(): void {
    this.isStopping = true
  }

  health(): Verdict {
    if (this.unready?.reason === "Halted" && this.node?.read().halted?.servesStaleReads !== true)
      return bad("halted")
    return this.isStopping ? bad("stopping") : good
  }

  readiness(): Verdict {
    const { unready } = this
    if (unready !== undefined) return { isGood: false, text: textOf(unready) }
    if (this.isStopping) return bad("stopping")
    if (this.isStandby) return bad("standby")
    if (this.isServing) return good
    return this.node === undefined && this.waitsFor !== undefined
      ? bad(`AdmissionWaiting: ${this.waitsFor}`)
      : bad("starting")
  }

  private get unready(): Unready | undefined {
    return this.node && unreadyOf(this.node)
  }
}
