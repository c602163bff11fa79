/** Waits for the bytes of a `ByteBudget`. Proof: `test/layers/server/rpc/ResponseBudget.test.ts`. */
import * as Effect from "effect/Effect"
import type { Pin } from "../../../domain/Ids.ts"
import type { ByteBudget, ConnectionBudget } from "../../../domain/server/shares/ByteBudget.ts"
import type { Room } from "../../../services/store/KvStore.ts"

/** The bytes that one request has reserved from a budget. Mutable. */
export class RequestRoom implements Room {
  private readonly budget: ByteBudget
  private readonly connection: ConnectionBudget
  /** Runs when a reservation is granted that had to wait. */
  private readonly afterWait: Effect.Effect<void>
  private bytes = 0

  constructor(budget: ByteBudget, connection: ConnectionBudget, afterWait = Effect.void) {
    this.afterWait = afterWait
    this.budget = budget
    this.connection = connection
  }

  takeNow(bytes: number, caller?: Pin): boolean {
    const isTaken = this.budget.takeNow(this.connection, bytes, caller)
    if (isTaken) this.bytes += bytes
    return isTaken
  }

  take(bytes: number): Effect.Effect<void> {
    return this.takeOrElse(bytes, undefined, () => Effect.never)
  }

  /** Like `take`, but continues with `onRefusal` if `refuseAll` ends the wait. */
  takeOrElse<E>(
    bytes: number,
    caller: Pin | undefined,
    onRefusal: () => Effect.Effect<never, E>
  ): Effect.Effect<void, E> {
    return Effect.callback((resume) => {
      const granted = (next: Effect.Effect<void> = this.afterWait) => {
        this.bytes += bytes
        resume(next)
      }
      const refused = () => resume(onRefusal())
      const reservation = { bytes, caller, holder: this, granted, refused }
      if (this.budget.take(this.connection, reservation)) return granted(Effect.void)
      return Effect.sync(() => this.budget.withdraw(this.connection, reservation))
    })
  }

  /** Ends the waits of all requests of this caller on this connection. */
  refuseAll(caller: Pin | undefined): void {
    this.budget.refuseAll(this.connection, caller)
  }

  settle(bytes: number): void {
    const rest = Math.max(0, this.bytes - bytes)
    this.bytes -= rest
    if (rest > 0) this.budget.giveBack(this.connection, rest, this)
  }
}
