/**
 * Rotates an active data key automatically once the key reaches its usage limit or age limit. This task runs
 * on the leader, and also records when each data key was created (SPEC §6, §18).
 *
 * Each proposed rotation includes the id of the key to replace, and takes effect only while that key is
 * active. So if several rotations race, only the first takes effect. A failure to generate a key never stops
 * the node.
 * Proof: `test/layers/encryption/keys/AutoRotation.test.ts`,
 * `test/layers/encryption/keys/ShortOpenings.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Limits from "../../../domain/Limits.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import { AutoRotation } from "../../../services/encryption/AutoRotation.ts"
import { QuiescenceBarrier } from "../../../services/encryption/QuiescenceBarrier.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { Coordinator } from "../../../services/store/Coordinator.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as WallClock from "../../base/runtime/WallClock.ts"
import * as LeadingTerm from "../../membership/LeadingTerm.ts"
import * as DekRotation from "./DekRotation.ts"

const checkIntervalMillis = 60_000

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const sidecar = yield* Sidecar
  const coordinator = yield* Coordinator
  const clock = yield* Clock.Clock
  const barrier = yield* QuiescenceBarrier
  const { keyAgeMaxMillis, keySealsMax, proposalTimeoutMillis } = yield* NodeConfig
  const { rotateDek } = yield* DekRotation.make
  const leading = yield* LeadingTerm.make
  const isLeading = () => engine.intake()._tag === "Open"
  /** A leader cannot propose during a cutover, or before it has registered for the active raft key. */
  const readyToPropose = Effect.andThen(barrier.opened, () =>
    engine.markerCounts() ? engine.sealingReady : Effect.void
  ).pipe(RunningClock.timeout(proposalTimeoutMillis))
  const dateKeys = Effect.gen(function* () {
    const keyIds = sidecar
      .state()
      .keys.map(({ id }) => id)
      .filter((id) => applied.keyDates?.has(id) !== true)
    if (!isLeading() || applied.members.level < Level.datedKeys || keyIds.length === 0) return
    yield* readyToPropose
    const createdMillis = WallClock.nowMillisUnsafe(clock)
    yield* coordinator.dateKeys({ keyIds, createdMillis }, { term: yield* leading })
  })
  const rotateDueKeys = Effect.gen(function* () {
    if (!isLeading()) return
    for (const purpose of ["storage", "raft"] as const) {
      const replaces = sidecar.state().active[purpose]
      if (replaces === 0) continue
      const count = applied.seals?.[purpose] ?? 0
      const now = WallClock.nowMillisUnsafe(clock)
      const ageMillis = now - (applied.keyDates?.get(replaces) ?? now)
      const isOld = keyAgeMaxMillis > 0 && ageMillis >= keyAgeMaxMillis
      const keyCount = sidecar.state().keys.length
      if (count >= keySealsMax || (isOld && keyCount < Limits.agedKeysMax)) {
        yield* Effect.andThen(readyToPropose, rotateDek({ purpose, replaces }))
      } else if (isOld) yield* warnOfKeyCount(purpose, keyCount)
    }
  })
  const check = Effect.andThen(dateKeys, rotateDueKeys)
  /** Only an entry or the age of a key can change the result of a check. */
  const checkAndRest = Effect.suspend(() => {
    const nextEntry = engine.appliedBeyond(applied.position.index)
    return keyAgeMaxMillis > 0 ? check : Effect.andThen(check, nextEntry)
  })
  yield* Periodic.every("key rotation", checkIntervalMillis, orWarn(checkAndRest))

  // A node may never stay open for a whole interval. Without an age limit, the dates can wait.
  const firstCheck = keyAgeMaxMillis > 0 ? Effect.andThen(check, dateKeys) : rotateDueKeys
  const first = yield* Periodic.fork(
    "key rotation",
    Effect.andThen(untilLeading, orWarn(firstCheck))
  )
  if (keyAgeMaxMillis > 0) {
    const dateNewKeys = Effect.suspend(() => {
      const nextChange = engine.appliedBeyond(applied.position.index, "membersOrSidecar")
      // The periodic check retries, and reports a lasting failure.
      return Effect.andThen(Effect.ignore(dateKeys), nextChange)
    })
    yield* Periodic.forever("key dates", Effect.andThen(Fiber.await(first), dateNewKeys))
  }
  const firstEnded = RunningClock.timeoutOption(Fiber.await(first), proposalTimeoutMillis)
  return AutoRotation.of({
    firstCheck: Effect.suspend(() => (isLeading() ? Effect.asVoid(firstEnded) : Effect.void))
  })
})

const warnOfKeyCount = (purpose: string, keyCount: number): Effect.Effect<void> =>
  Effect.logWarning(
    `cannot rotate the ${purpose} key by age: the cluster has ${keyCount} of at most ${Limits.dataKeysMax} data keys, and keeps the rest for necessary rotations. Retire unused keys with \`sealog encryption retire-dek\``
  )

/** A failure is only logged, because the next check retries. */
const orWarn = <E>(check: Effect.Effect<void, E>): Effect.Effect<void> =>
  Effect.catch(check, (cause) =>
    Effect.logWarning("automatic key rotation failed; retrying in a minute", cause)
  )

/** Waits until this node accepts proposals. */
const untilLeading: Effect.Effect<void, never, RaftEngine> = Effect.gen(function* () {
  const engine = yield* RaftEngine
  const isLeading = Latch.makeUnsafe()
  const update = () => {
    if (engine.intake()._tag === "Open") isLeading.openUnsafe()
  }
  const unsubscribe = engine.watchLeadership(update)
  update()
  yield* Effect.ensuring(isLeading.await, Effect.sync(unsubscribe))
  // The engine calls its listeners in the middle of a round.
  yield* Effect.yieldNow
})

export const layer = Layer.effect(AutoRotation, make)
