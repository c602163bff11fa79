/**
 * Decides when a call that waits in the client is overdue, and must not be sent any more (SPEC §7).
 *
 * A call's age alone does not decide, because a long backlog on a healthy cluster must succeed. The call is
 * overdue only if the cluster has also served no other call of its queue for a whole deadline. A transfer on
 * a slow link counts as service, until an attempt fails.
 * Proof: `test/layers/client/Outage.test.ts`.
 */

import { NotLeader } from "../../domain/replication/engine/Errors.ts"
import * as FailureMeaning from "../../domain/server/api/FailureMeaning.ts"
import type { Failure } from "./ClientFailure.ts"

/** A shorter silence is not an outage. Without this minimum, a deadline of 0 would let no call be sent. */
export const millisMin = 1_000

interface Waiting {
  readonly startedAt: number
}

/** What one queue of calls has last received from the cluster. Mutable. */
export class Outage<F extends Failure> {
  private readonly millis: number
  private servedAt = Number.NEGATIVE_INFINITY
  private transferredAt = Number.NEGATIVE_INFINITY
  /** Whether an attempt of a call has failed since the last service. */
  private hasFailed = false
  private refusal: { readonly failure: F; readonly at: number } | undefined

  constructor(deadlineMillis: number) {
    this.millis = Math.max(deadlineMillis, millisMin)
  }

  /** Records the answer to an attempt. A final refusal, or a wait for a key's expiry, counts as service. */
  note(answer: Uint8Array | F | undefined, now: number): void {
    const isServed =
      answer === undefined ||
      answer instanceof Uint8Array ||
      !FailureMeaning.isTemporary(answer) ||
      FailureMeaning.isOfExpiry(answer)
    this.hasFailed = !isServed
    if (isServed) this.servedAt = now
    else this.noteRefusal(answer, now)
  }

  /** Records that answers have to wait for a message that is still on the link. */
  noteTransfer(now: number): void {
    if (!this.hasFailed) this.transferredAt = now
  }

  /** Records why the calls still wait. */
  noteRefusal(failure: F, at: number): void {
    if (FailureMeaning.of(failure).write === "none") this.refusal = { failure, at }
  }

  /** Returns when the call's deadline began. A wait behind calls that were served does not count. */
  startOf({ startedAt }: Waiting): number {
    return Math.max(startedAt, this.servedAt, this.transferredAt)
  }

  isOverdue(call: Waiting, now: number): boolean {
    return now >= this.startOf(call) + this.millis
  }

  /** Returns the failure of an overdue call. It always means that the call was not applied. */
  failure(now: number): F | NotLeader {
    const { refusal } = this
    return refusal !== undefined && refusal.at >= now - this.millis
      ? refusal.failure
      : notSent(`the cluster has served no such call for ${this.millis} ms`)
  }
}

export const notSent = (reason: string): NotLeader =>
  new NotLeader({
    leader: undefined,
    detail: `${reason}, so this call was not applied; check the cluster with \`sealog status\``
  })
