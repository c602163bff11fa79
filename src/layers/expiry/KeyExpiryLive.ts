/**
 * Finds the keys that are past their deadlines, and makes the leader delete them (SPEC §28).
 *
 * The leader reads one entry's keys from the index at a time, so its memory does not depend on their number.
 * Proof: `test/layers/expiry/KeyExpiry.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as DeadlineIndex from "../../domain/expiry/DeadlineIndex.ts"
import * as Expiry from "../../domain/expiry/Expiry.ts"
import * as ExpiryFault from "../../domain/expiry/ExpiryFault.ts"
import * as StateDamage from "../../domain/integrity/StateDamage.ts"
import * as Limits from "../../domain/Limits.ts"
import * as Level from "../../domain/level/Level.ts"
import type { Boot } from "../../services/admission/Boot.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { KeyExpiry } from "../../services/expiry/KeyExpiry.ts"
import { DamageMark } from "../../services/integrity/DamageMark.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { Coordinator } from "../../services/requests/Coordinator.ts"
import type { FreeSpace } from "../../services/storage/FreeSpace.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"
import * as DeletePace from "../requests/DeletePace.ts"
import * as MonotonicClock from "../runtime/MonotonicClock.ts"
import * as ClusterClock from "./ClusterClock.ts"

/** The least time between two entries of the sweep, unless they are full. */
const pauseMillis = 250
/**
 * While others write, the sweep rests this many times as long as its last entry took. The rest must also
 * cover the later write of the state to disk.
 */
const restFactor = 8
const restMillisMax = 2_000
const never = Number.POSITIVE_INFINITY

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const { expiryKeysMax = Limits.expiryKeysMax } = yield* NodeConfig
  const clock = yield* ClusterClock.make
  const index = yield* makeIndex
  const isAwaited = yield* Latch.make(false)
  const keysMax = Math.min(expiryKeysMax, Limits.expiryKeysMax)
  const round = Effect.catchDefect(
    yield* makeRound({ clock, index, isAwaited, keysMax }),
    (defect) =>
      Effect.andThen(
        Effect.logError("this node cannot look for expired keys", defect),
        Effect.sleep(ClusterClock.pollMillis)
      )
  )
  yield* Effect.forkScoped(Effect.forever(round))

  const isOverdue = (expiresAt = never): boolean =>
    expiresAt !== never && keysMax > 0 && expiresAt + Expiry.graceMillis <= clock.latestMillis()
  /** The call itself reports a damaged header. */
  const deadlineOf = (key: Uint8Array): number | undefined =>
    Result.getOrUndefined(Result.try(() => applied.lifetimeOf(key)))?.expiresAt
  const wakeIf = (isNeeded: boolean): boolean => {
    if (isNeeded) isAwaited.openUnsafe()
    return isNeeded
  }
  return KeyExpiry.of({
    ownMillis: clock.ownMillis,
    agreedMillis: clock.agreedMillis,
    pollClocks: clock.pollClocks,
    hasDeadlines: () => index.first() !== never || index.isDamaged(),
    hasOverdue: () => wakeIf(isOverdue(index.first())),
    meetsOverdue: (keys) => {
      const isPossible =
        isOverdue(index.lastFirst()) || isOverdue(index.first()) || index.isDamaged()
      return wakeIf(isPossible && keys().some((key) => isOverdue(deadlineOf(key))))
    }
  })
})

interface Index {
  readonly list: (query: DeadlineIndex.Query) => ReadonlyArray<DeadlineIndex.Deadline>
  /** The earliest deadline. It is read at most once for each applied index. */
  readonly first: () => number
  /** The last result of `first`. During a long sweep, a new read must skip many deleted rows. */
  readonly lastFirst: () => number
  /** Whether a read has met damage, so that `first` may have missed a key. */
  readonly isDamaged: () => boolean
}

const makeIndex = Effect.gen(function* () {
  const applied = yield* AppliedState
  const mark = yield* DamageMark
  const store = yield* StateStore
  let isDamaged = false
  let cache = { index: -1, expiresAt: never }
  const list: Index["list"] = (query) => {
    for (const isTolerant of [false, true]) {
      try {
        return DeadlineIndex.list(store.reader, { ...query, isTolerant })
      } catch (error) {
        if (!StateDamage.isDamage(error)) throw error
        if (!isDamaged) mark.set("read")
        isDamaged = true
      }
    }
    return []
  }
  const first = (): number => {
    const { index } = applied.position
    if (cache.index !== index && applied.members.level >= Level.expiry) {
      cache = { index, expiresAt: list({ limit: 1 })[0]?.expiresAt ?? never }
    }
    return cache.expiresAt
  }
  return {
    list,
    first,
    lastFirst: () => cache.expiresAt,
    isDamaged: () => isDamaged
  } satisfies Index
})

interface Parts {
  readonly clock: ClusterClock.ClusterClock
  readonly index: Index
  /** Opens when a call waits for the sweep. */
  readonly isAwaited: Latch.Latch
  readonly keysMax: number
}

/** Builds one round of every member's loop. Only the leader proposes, but all watch their clocks. */
const makeRound = Effect.fnUntraced(function* ({ clock, index, isAwaited, keysMax }: Parts) {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const engine = yield* RaftEngine
  const { counters } = yield* Telemetry
  const pace = yield* DeletePace.make
  const monotonicMillis = yield* MonotonicClock.now

  const report = Effect.fnUntraced(function* (fault: ExpiryFault.Reason | undefined) {
    if (fault !== undefined && fault !== counters.expiryFault) {
      yield* Effect.logWarning(
        `this node has a problem with the expiry of keys: ${ExpiryFault.details[fault]}`
      )
    }
    counters.expiryFault = fault
  })
  const sweep = Effect.gen(function* () {
    for (let lastIndex = applied.position.index; engine.intake()._tag === "Open"; ) {
      const dueMillis = clock.agreedMillis()
      if (dueMillis === undefined) return
      const startMillis = monotonicMillis()
      const deadlines = index.list({ dueMillis, limit: keysMax })
      if (deadlines.length === 0) return
      const count = yield* pace.run(deadlines.length, coordinator.expire(deadlines))
      counters.expiredKeys += count
      if (deadlines.length < keysMax || count === 0) return
      const hasOtherWrites = applied.position.index > lastIndex + 1
      lastIndex = applied.position.index
      const restMillis = Math.min(restFactor * (monotonicMillis() - startMillis), restMillisMax)
      yield* hasOtherWrites ? Effect.sleep(restMillis) : Effect.yieldNow
      yield* report(clock.fault())
    }
  }).pipe(Effect.catch((cause) => Effect.logDebug("cannot delete expired keys now", cause)))

  return Effect.gen(function* () {
    const nextEntry = engine.appliedBeyond(applied.position.index)
    const expiresAt = engine.halted() === undefined ? index.first() : never
    yield* report(keysMax === 0 ? "off" : expiresAt === never ? undefined : clock.fault())
    if (keysMax === 0) return yield* Effect.never
    if (expiresAt === never) return yield* Effect.andThen(nextEntry, Effect.sleep(pauseMillis))
    const waitMillis = expiresAt - (clock.agreedMillis() ?? expiresAt)
    if (waitMillis <= 0) yield* sweep
    yield* isAwaited.close
    yield* Effect.sleep(pauseMillis)
    if (waitMillis <= pauseMillis) return
    const idleMillis = Math.min(waitMillis, ClusterClock.pollMillis) - pauseMillis
    yield* Effect.timeoutOption(Effect.raceFirst(nextEntry, isAwaited.await), idleMillis)
  })
})

export const layer: Layer.Layer<
  KeyExpiry,
  never,
  | AppliedState
  | Boot
  | Coordinator
  | DamageMark
  | FreeSpace
  | NodeConfig
  | RaftEngine
  | StateStore
  | Telemetry
> = Layer.effect(KeyExpiry, make)
