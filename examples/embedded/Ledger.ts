/**
 * The ledger service that the rest of the program calls: accounts, transfers and typed refusals. The node
 * underneath takes care of replication, durability and encryption.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Schema from "effect/Schema"
import type { Replica, ReplicaReadFailure, ReplicaWriteFailure } from "../../src/index.ts"
import * as Machine from "./LedgerMachine.ts"

/** `SchemaError` means that a name or an amount is invalid. In that case nothing was proposed. */
type WriteFailure = ReplicaWriteFailure | Schema.SchemaError
type ReadFailure = ReplicaReadFailure | Schema.SchemaError

export class Ledger extends Context.Service<
  Ledger,
  {
    readonly open: (options: {
      readonly account: string
      readonly balance: number
    }) => Effect.Effect<void, Machine.AccountExists | WriteFailure>
    /**
     * Returns the payer's new balance. Choose a unique `id`. If a failure leaves the outcome unknown, retry
     * with the same `id`, and the transfer is applied exactly once.
     */
    readonly transfer: (options: {
      readonly id: string
      readonly from: string
      readonly to: string
      readonly amount: number
    }) => Effect.Effect<number, Machine.AccountUnknown | Machine.InsufficientFunds | WriteFailure>
    readonly balance: (
      account: string
    ) => Effect.Effect<number, Machine.AccountUnknown | ReadFailure>
    /** The sum of all balances. Transfers never change it. */
    readonly total: Effect.Effect<number, ReadFailure>
  }
>()("example/Ledger") {}

const make = Effect.gen(function* () {
  const { propose, read } = yield* Machine.machine.replica
  const balanceOf = ({ balance }: typeof Machine.Done.Type) => balance

  // Each request can get only some of the refusals. Any other refusal is a bug.
  return Ledger.of({
    open: (options) =>
      propose({ _tag: "Open", ...options }).pipe(
        Effect.catchTag(["AccountUnknown", "InsufficientFunds"], Effect.die),
        Effect.asVoid
      ),
    transfer: (options) =>
      propose({ _tag: "Transfer", ...options }).pipe(
        Effect.catchTag("AccountExists", Effect.die),
        Effect.map(balanceOf)
      ),
    balance: (account) =>
      read({ _tag: "Balance", account }).pipe(
        Effect.catchTag(["AccountExists", "InsufficientFunds"], Effect.die),
        Effect.map(balanceOf)
      ),
    total: read({ _tag: "Total" }).pipe(
      Effect.catchTag(["AccountExists", "AccountUnknown", "InsufficientFunds"], Effect.die),
      Effect.map(balanceOf)
    )
  })
})

export const layer: Layer.Layer<Ledger, never, Replica> = Layer.effect(Ledger, make)
