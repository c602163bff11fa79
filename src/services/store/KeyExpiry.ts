/**
 * Knows the cluster's time, and which keys are past their deadlines. The leader deletes those (SPEC §28).
 *
 * Proof: `test/layers/store/expiry/Clocks.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import { LeaderNotReady } from "../../domain/replication/engine/Errors.ts"
import type { PurgeBacklog } from "../../domain/server/api/PurgeApi.ts"
import type { MemberConnection } from "../server/MemberConnection.ts"

export class KeyExpiry extends Context.Service<
  KeyExpiry,
  {
    /** This node's own clock, in Unix milliseconds. */
    readonly ownMillis: () => number
    /** The time from which a time to live counts, or the refusal if that time is not known now. */
    readonly stampMillis: () => number | LeaderNotReady
    /** The deadlines up to this time are overdue. Usually no key is, and then the result is `undefined`. */
    readonly cutoffMillis: () => number | undefined
    /**
     * If some of these keys are overdue, begins their deletion and returns the refusal for the call. Usually
     * no key is, and then `keys` is not even called.
     */
    readonly refusalOf: (keys: () => ReadonlyArray<Uint8Array>) => LeaderNotReady | undefined
    /** Has the overdue keys among these deleted, and waits until this node has applied that. */
    readonly clear: (keys: ReadonlyArray<Uint8Array>) => Effect.Effect<void, LeaderNotReady>
    /** On the leader, tries once to delete the due keys among these. */
    readonly memberExpire: (keys: ReadonlyArray<Uint8Array>) => Effect.Effect<void>
    /**
     * On the leader, waits briefly for the keys that were due at this time, which is now by default. Returns
     * `undefined` if they are gone.
     */
    readonly backlogUntil: (
      dueMillis: number | undefined
    ) => Effect.Effect<PurgeBacklog | undefined, LeaderNotReady>
    /** Polls the voters' clocks whenever the time is needed, and deletes the keys that calls wait for. */
    readonly run: Effect.Effect<never, never, MemberConnection>
  }
>()("sealog/KeyExpiry") {}

/** The refusal of a call that would see an overdue key. Nodes and clients retry such a call. */
export const awaitsSweep: LeaderNotReady = new LeaderNotReady({ awaits: "noop", expiry: "sweep" })
