/**
 * Implements locks and elections on the key-value store, for an embedded node or a client (SPEC §23).
 *
 * Proof: `test/layers/library/locks/Locks.test.ts`, `WithLock.test.ts`, `Observers.test.ts`.
 */

import * as Context from "effect/Context"
import type * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import { dual } from "effect/Function"
import * as Layer from "effect/Layer"
import type * as Option from "effect/Option"
import * as Schedule from "effect/Schedule"
import * as Stream from "effect/Stream"
import { type DurationText, millisOfInput } from "../../../domain/DurationText.ts"
import type { Revision } from "../../../domain/Ids.ts"
import { SettingRefused } from "../../../domain/SettingRefused.ts"
import type { LockLost } from "../../../domain/store/lease/Errors.ts"
import type { KeyedValue } from "../../../domain/store/machine/ValueStore.ts"
import type { ChangeSet } from "../../../domain/store/watch/Change.ts"
import { Elections, type Leading } from "../../../services/library/Elections.ts"
import { type Held, type LockFailure, Locks } from "../../../services/library/Locks.ts"
import type { KvStore } from "../../../services/store/KvStore.ts"
import type { Leases } from "../../../services/store/Leases.ts"
import { Watch, type WatchFailure } from "../../../services/store/Watch.ts"
import * as AdminArguments from "../../base/calls/AdminArguments.ts"
import * as OptionArguments from "../../base/calls/OptionArguments.ts"
import * as ServiceSpans from "../../base/calls/ServiceSpans.ts"
import { drawId, type Times } from "./HeldLease.ts"
import * as LockLoss from "./LockLoss.ts"
import * as LockQueue from "./LockQueue.ts"

/** The timing of locks and elections. The times apply to every lock of the layer. */
export interface Options {
  /**
   * How long a lock survives without a renewal. If the holder dies, other processes wait this long for the
   * lock. The `ttl` is also the longest outage that a holder can tolerate. The default is 10 seconds.
   */
  readonly ttl?: Duration.Input | DurationText | undefined
  /**
   * A safety margin that gives the holder time to stop its work. If the lock is not renewed, the holder
   * treats it as lost after `ttl` minus `grace`. That is `grace` before another process can acquire the
   * lock. The default is 0, and the maximum is half of `ttl`.
   */
  readonly grace?: Duration.Input | DurationText | undefined
}

/**
 * Converts the options to milliseconds. An invalid `ttl` is not rejected here: each attempt to take a lock
 * fails with `LeaseTimeOutOfRange` instead.
 */
const timesOf = (input: Options): Times => {
  const { grace = 0, ttl = "10 seconds" } = OptionArguments.of(
    "the layer",
    input,
    OptionArguments.locks
  )
  const [ttlMillis, graceMillis] = [millisOfInput(ttl), millisOfInput(grace)]
  if (Number.isNaN(graceMillis))
    throw new SettingRefused({ setting: "grace", reason: "noDuration" })
  // Treat a negative `grace` as 0. Otherwise the holder would keep working after its lease has expired.
  return { ttlMillis, graceMillis: Math.max(0, Math.min(graceMillis, ttlMillis / 2)) }
}

/**
 * Traces each wait as the span `Locks.wait`. The span omits the lock's name, because that name is part of a
 * stored key, and the names of stored keys are private.
 */
const inSpan = ServiceSpans.withSpans(
  "Locks",
  { wait: (wait: Effect.Effect<unknown, unknown>) => wait },
  { wait: () => ({}) }
).wait as unknown as LockQueue.AroundWait

/**
 * Provides `Locks` on the store of an embedded node or a client. If `ttl` is not between 1 second and 30
 * days, the layer still builds, but each call fails with `LeaseTimeOutOfRange`.
 */
export const layer = (options: Options = {}): Layer.Layer<Locks, never, KvStore | Leases | Watch> =>
  Layer.effect(
    Locks,
    Effect.map(LockQueue.make(timesOf(options), drawId, inSpan), ({ atFront, front, ifAtFront }) =>
      AdminArguments.locks({
        withLock: (name, use) => atFront(name, "", use),
        withLockIfAvailable: ifAtFront,
        take: (name) =>
          Effect.flatMap(front(name, new Uint8Array(0)), ({ fencing, isKept, lease }) =>
            LockLoss.report(name, { fencing, lost: lease.ended }, isKept)
          )
      })
    )
  )

/** Provides `Elections` on the store of an embedded node or a client. An election works like a lock. */
export const elections = (
  options: Options = {}
): Layer.Layer<Elections, never, KvStore | Leases | Watch> =>
  Layer.effect(
    Elections,
    Effect.gen(function* () {
      const watch = yield* Watch
      const { atFront, inLine } = yield* LockQueue.make(timesOf(options))
      const readFront = (name: string) =>
        Effect.map(
          inLine(name),
          ({ entries, revision }): Front => ({ entry: entries[0], revision })
        )
      return AdminArguments.elections({
        campaign: atFront,
        leader: (name) => Effect.map(readFront(name), leadingOf),
        leaders: (name) =>
          watch.changes({ span: LockQueue.spanOf(name), marks: true }).pipe(
            // A new watch begins with a mark, so the leader is read again after a gap.
            Stream.retry(whileCompacted),
            Stream.mapAccumEffect(
              (): Front | undefined => undefined,
              (front, changeSet) =>
                front !== undefined && !mayChange(name, front, changeSet)
                  ? Effect.succeed([front, []] as const)
                  : Effect.map(readFront(name), (next) => [next, [leadingOf(next)]] as const)
            ),
            Stream.changesWith((a, b) => a?.fencing === b?.fencing)
          )
      })
    })
  )

const whileCompacted = Schedule.forever.pipe(
  Schedule.setInputType<WatchFailure>(),
  Schedule.while(({ input }) => input._tag === "Compacted")
)

/** The first place of a line, if any. The read that found it includes every change up to `revision`. */
interface Front {
  readonly entry: KeyedValue | undefined
  readonly revision: Revision
}

const leadingOf = ({ entry }: Front): Leading | undefined =>
  entry && { fencing: entry.createRevision, value: new TextDecoder().decode(entry.value) }

/**
 * Whether the changes can have replaced the front. The first key may be gone, or have lost its lease. An
 * older key may have gained a lease. A mark may follow a gap, which hides both.
 */
function mayChange(name: string, { entry, revision }: Front, set: ChangeSet): boolean {
  if (set.changes.length === 0) return true
  if (set.revision <= revision) return false
  return set.changes
    .filter(LockQueue.isPlace(name))
    .some(
      (change) =>
        entry === undefined ||
        Buffer.compare(change.key, entry.key) === 0 ||
        (change._tag === "Put" && change.createRevision <= entry.createRevision)
    )
}

/** The innermost lock that the running Effect holds: `const { fencing } = yield* SealogLocks.Holding`. */
export class Holding extends Context.Service<Holding, Held>()("sealog/Holding") {}

/** An Effect that runs under a lock. It requires `Locks`, and no longer requires `Holding`. */
type Locked<A, E, R> = Effect.Effect<A, E | LockFailure | LockLost, Exclude<R, Holding> | Locks>

/**
 * Waits for the lock, and holds it while the Effect runs. Waiters get the lock in order of arrival. If the
 * lock might be lost, interrupts the Effect and fails with `LockLost`. The lock is not re-entrant.
 *
 * The Effect gets a scope that closes with the lock, and not the caller's scope. To keep a lease or a fiber
 * longer, give it an outer scope with `Scope.provide`.
 *
 * @example
 * ```ts
 * const nightly = Effect.log("only one process at a time").pipe(SealogLocks.withLock("nightly"))
 * ```
 */
export const withLock: {
  (name: string): <A, E, R>(self: Effect.Effect<A, E, R>) => Locked<A, E, R>
  <A, E, R>(self: Effect.Effect<A, E, R>, name: string): Locked<A, E, R>
} = dual(2, <A, E, R>(self: Effect.Effect<A, E, R>, name: string) =>
  Locks.use((locks) => locks.withLock(name, (held) => Effect.provideService(self, Holding, held)))
)

/**
 * Like {@link withLock}, but returns `None` at once if another caller holds the lock or waits for it. If this
 * layer is still releasing the lock, waits up to a second. The Effect gets a scope that closes with the lock.
 */
export const withLockIfAvailable: {
  (name: string): <A, E, R>(self: Effect.Effect<A, E, R>) => Locked<Option.Option<A>, E, R>
  <A, E, R>(self: Effect.Effect<A, E, R>, name: string): Locked<Option.Option<A>, E, R>
} = dual(2, <A, E, R>(self: Effect.Effect<A, E, R>, name: string) =>
  Locks.use((locks) =>
    locks.withLockIfAvailable(name, (held) => Effect.provideService(self, Holding, held))
  )
)
