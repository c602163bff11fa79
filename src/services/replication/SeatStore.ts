/**
 * Stores the seat of one log in a database (SPEC §25). `Seat` defines its bodies.
 *
 * No call is retried. A write without an answer can still arrive later.
 * Proof: `test/contracts/SeatStore.ts`, against every layer.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { SharedLogUnavailable } from "../../domain/replication/postgres/Errors.ts"

/** Returns whether the body was stored. */
export type Write = (change: {
  readonly expected: string
  readonly body: string
}) => Effect.Effect<boolean, SharedLogUnavailable>

export class SeatStore extends Context.Service<
  SeatStore,
  {
    /** Returns the body, or `Seat.absent`. It fails on a replica, whose body may be outdated. */
    readonly read: Effect.Effect<string, SharedLogUnavailable>
    /** Creates the seat, or replaces the body `expected`. It waits for no disk. */
    readonly claim: Write
    /** Replaces an earlier body of the holder `expected`. It waits for no disk. */
    readonly keep: Write
    /** Like `claim`, but as durable as an append. */
    readonly record: Write
  }
>()("sealog/SeatStore") {}
