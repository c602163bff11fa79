/**
 * The steps from phase 0 to phase 2 as commands take them, and what each tells (SPEC §2, §12).
 *
 * Each may be given again: it says then that it was done, with the original index. What must never happen: a
 * rehearsal that is accepted though a node has refused. Proof: `test/e2e/Admin.test.ts`,
 * `test/e2e/CapabilityGate.test.ts`.
 */
import * as Effect from "effect/Effect"
import { CapabilityCheckFailed } from "../../../domain/capability/Errors.ts"
import { sentenceOf } from "../../../domain/capability/Reason.ts"
import * as Verdict from "../../../domain/capability/Verdict.ts"
import * as RpcIdempotent from "../../client/Idempotent.ts"
import type * as RpcClientSocket from "../../client/RpcClientSocket.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"

type Client = RpcClientSocket.Client

export const storageEnvelope = (client: Client) =>
  Effect.map(Progress.untilAnswered(RpcIdempotent.ask(client.enableStorageEnvelope)), (done) => {
    const verb = done.wasAlreadyActive ? "was already enabled" : "enabled"
    return {
      json: done,
      text: `storage envelope ${verb} at index ${done.index}; values written from now on are sealed`
    }
  })

/** What every node answered; `failure` is what the cutover would fail with. */
export const rehearsal = (client: Client) =>
  Effect.map(client.cutoverDryRun, ({ cutoverIndex, nodes }) => {
    const refused = Verdict.refused(nodes.map(({ nodeName, reason }) => ({ nodeName, reason })))
    const rows = nodes.map(({ nodeName, reason, softwareVersion }) => [
      nodeName,
      softwareVersion ?? "-",
      reason === undefined ? "ok" : sentenceOf(reason)
    ])
    return {
      failure: refused.length > 0 ? new CapabilityCheckFailed({ nodes: refused }) : undefined,
      json: {
        accepted: refused.length === 0,
        wasAlreadyActive: cutoverIndex !== undefined,
        cutoverIndex: cutoverIndex ?? 0,
        nodes: nodes.map(({ reason, ...node }) => ({
          ...node,
          answer: reason?._tag ?? "ok",
          ...(reason === undefined ? {} : { reason, advice: sentenceOf(reason) })
        }))
      },
      text:
        cutoverIndex !== undefined
          ? `raft envelope is enabled already; entries above index ${cutoverIndex} are sealed`
          : Output.columns([["NODE", "VERSION", "ANSWER"], ...rows])
    }
  })

export const raftEnvelope = (client: Client) =>
  Effect.map(Progress.untilAnswered(RpcIdempotent.ask(client.enableRaftEnvelope)), (done) => ({
    json: done,
    text: done.wasAlreadyActive
      ? `raft envelope was already enabled; entries above index ${done.cutoverIndex} are sealed`
      : `raft envelope enabled; entries above index ${done.cutoverIndex} are sealed; writers waited ${done.barrierClosedMillis.toFixed(1)} ms`
  }))
