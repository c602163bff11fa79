/** Knows the cluster's time, and which keys are past their deadlines. The leader deletes those (SPEC §28). */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import { LeaderNotReady } from "../../domain/engine/Errors.ts"
import type { MemberConnection } from "../front/MemberConnection.ts"

export class KeyExpiry extends Context.Service<
  KeyExpiry,
  {
    /** This node's own clock, in Unix milliseconds. */
    readonly ownMillis: () => number
    /** The time on which a majority of the voters agrees, or `undefined` if it is not known now. */
    readonly agreedMillis: () => number | undefined
    /** Whether any key of the applied state has a deadline. */
    readonly hasDeadlines: () => boolean
    /** Whether any key of the applied state is overdue. */
    readonly hasOverdue: () => boolean
    /** Whether one of these keys is overdue. Usually no key is, and then `keys` is not even called. */
    readonly meetsOverdue: (keys: () => ReadonlyArray<Uint8Array>) => boolean
    /** Polls the voters' clocks whenever the time is needed. */
    readonly pollClocks: Effect.Effect<never, never, MemberConnection>
  }
>()("sealog/KeyExpiry") {}

/** The refusal of a call that would see an overdue key. Nodes and clients retry such a call. */
export const awaitsSweep: LeaderNotReady = new LeaderNotReady({ awaits: "noop", expiry: "sweep" })
