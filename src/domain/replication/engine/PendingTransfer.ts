/**
 * The leadership transfer that a caller is waiting for (SPEC §15). Only one transfer runs at a time.
 *
 * The wait ends when the new leader is known. If no member takes over within an election time-out, the
 * transfer fails and the old leader continues. Success is reported only if the requested member became the
 * leader.
 * Proof: `test/domain/replication/engine/PendingTransfer.test.ts`.
 */
import * as Result from "effect/Result"
import type { MemberId } from "../../Ids.ts"
import { NodeStopped, TransferFailed } from "./Errors.ts"

export type TransferAnswer = (answer: Result.Result<void, TransferFailed | NodeStopped>) => void

interface Pending {
  readonly to: MemberId
  readonly answer: TransferAnswer
  ticksLeft: number
}

/**
 * The leadership transfer in progress, if there is one. The class is mutable. Each engine has one instance,
 * which only the engine's fiber updates.
 */
export class PendingTransfer {
  private pending: Pending | undefined = undefined

  get isPending(): boolean {
    return this.pending !== undefined
  }

  begin(
    to: MemberId,
    options: { readonly ticksMax: number; readonly answer: TransferAnswer }
  ): void {
    this.pending = { to, answer: options.answer, ticksLeft: options.ticksMax }
  }

  /**
   * Reports the new leader after this node has stepped down. If `leader` is the requested member, the
   * transfer succeeds. If it is another member, the transfer fails. If it is `undefined`, the wait continues.
   */
  leaderIs(leader: MemberId | undefined): void {
    const { pending } = this
    if (pending === undefined || leader === undefined) return
    if (leader === pending.to) this.end(Result.void)
    else this.fail(pending, "anotherLeads")
  }

  tick(): void {
    const { pending } = this
    if (pending === undefined) return
    pending.ticksLeft -= 1
    if (pending.ticksLeft <= 0) this.fail(pending, "timedOut")
  }

  stopped(reason: string): void {
    this.end(Result.fail(new NodeStopped({ reason })))
  }

  private fail({ to }: Pending, reason: TransferFailed["reason"]): void {
    this.end(Result.fail(new TransferFailed({ to, reason })))
  }

  private end(answer: Parameters<TransferAnswer>[0]): void {
    const { pending } = this
    this.pending = undefined
    pending?.answer(answer)
  }
}
