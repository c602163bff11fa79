/**
 * Implements locks and elections on the key-value store, for an embedded node or a client (SPEC §23).
 *
 * Proof: `test/layers/locks/Locks.test.ts`.
 */
import type * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import type { KeyedValue } from "../../domain/machine/ValueStore.ts"
import { SettingRefused } from "../../domain/SettingRefused.ts"
import { Elections } from "../../services/locks/Elections.ts"
import { Locks } from "../../services/locks/Locks.ts"
import type { KvStore } from "../../services/requests/KvStore.ts"
import type { Leases } from "../../services/requests/Leases.ts"
import { Watch } from "../../services/requests/Watch.ts"
import * as AdminArguments from "../decorators/AdminArguments.ts"
import * as OptionArguments from "../decorators/OptionArguments.ts"
import * as ServiceSpans from "../decorators/ServiceSpans.ts"
import { drawId, millisOf, type Times } from "./HeldLease.ts"
import * as LockLoss from "./LockLoss.ts"
import * as LockQueue from "./LockQueue.ts"

export { Holding, withLock, withLockIfAvailable } from "./WithLock.ts"

/** The timing of locks and elections. The times apply to every lock of the layer. */
export interface Options {
  /**
   * How long a lock survives without a renewal. If the holder dies, other processes wait this long for the
   * lock. The `ttl` is also the longest outage that a holder can tolerate. The default is 10 seconds.
   */
  readonly ttl?: Duration.Input | undefined
  /**
   * A safety margin that gives the holder time to stop its work. If the lock is not renewed, the holder
   * treats it as lost after `ttl` minus `grace`. That is `grace` before another process can acquire the
   * lock. The default is 0, and the maximum is half of `ttl`.
   */
  readonly grace?: Duration.Input | undefined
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
  const [ttlMillis, graceMillis] = [millisOf(ttl), millisOf(grace)]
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
          Effect.flatMap(front(name, new Uint8Array(0)), ({ fencing, lease }) =>
            LockLoss.report(name, { fencing, lost: lease.ended })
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
      const leader = (name: string) =>
        Effect.map(inLine(name), ({ entries }) => entries[0] && leadingOf(entries[0]))
      return AdminArguments.elections({
        campaign: atFront,
        leader,
        leaders: (name) =>
          watch.changes({ span: LockQueue.spanOf(name), marks: true }).pipe(
            Stream.mapEffect(() => leader(name)),
            Stream.changesWith((a, b) => a?.fencing === b?.fencing)
          )
      })
    })
  )

const leadingOf = ({ createRevision: fencing, value }: KeyedValue) => ({
  fencing,
  value: new TextDecoder().decode(value)
})
