/**
 * The rewrite on the leader: one small entry after the other, with pauses that leave most of the node to its
 * users (SPEC §18).
 *
 * Where it is stands in the replicated state, so the next leader goes on. What must never happen: a rewrite
 * that holds up users, or a cutover; a node that stops because a step was refused. Proof:
 * `test/layers/cleanup/Resealing.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import type { Resealing as Progress } from "../../domain/apply/ResealingRecord.ts"
import { StorageEnvelopeNotEnabled } from "../../domain/encryption/Errors.ts"
import type { ResealCommand } from "../../domain/encryption/ResealCommand.ts"
import { RewritePace } from "../../domain/encryption/RewritePace.ts"
import type { SidecarState } from "../../domain/encryption/SidecarState.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as Limits from "../../domain/Limits.ts"
import * as Level from "../../domain/level/Level.ts"
import type { Members } from "../../domain/members/Members.ts"
import { Resealing } from "../../services/cleanup/Resealing.ts"
import { QuiescenceBarrier } from "../../services/cutover/QuiescenceBarrier.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { Sidecar } from "../../services/engine/Sidecar.ts"
import { Coordinator } from "../../services/requests/Coordinator.ts"
import { FreeSpace } from "../../services/storage/FreeSpace.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import * as LeadingTerm from "../administration/LeadingTerm.ts"
import * as LevelRise from "../administration/LevelRise.ts"
import * as MonotonicClock from "../MonotonicClock.ts"

/** What one entry has every replica go through: some milliseconds of its thread. */
const rowsMax = 1_024
const bytesMax = 256 * Limits.kibibyte
/**
 * Of the time, the part that steps may take: the rest is the users'. Rows that are sealed already cost
 * little.
 */
const share = { sealing: 0.1, passing: 0.5 }
const pauseMillis = { min: 10, max: 1_000 }
const lookMillis = 1_000

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const { sizeOf } = yield* StateStore
  const coordinator = yield* Coordinator
  const leading = yield* LeadingTerm.make
  const raiseLevel = yield* LevelRise.make
  const goOn = yield* makeGoOn
  const pace = new RewritePace()
  const nowMillis = yield* MonotonicClock.now

  const measure = Effect.sync(() => {
    const { resealing } = applied
    if (resealing?.endedIndex !== 0) return
    pace.look({ atMillis: nowMillis(), count: resealing.seenCount })
  })
  const { appliedBeyond } = yield* RaftEngine
  // Only an applied entry starts a rewrite.
  const nextLook = Effect.suspend(() =>
    applied.resealing?.endedIndex === 0 ? Effect.void : appliedBeyond(applied.position.index)
  ).pipe(Effect.andThen(Effect.sleep(lookMillis)))
  yield* Effect.forkScoped(Effect.forever(Effect.andThen(measure, nextLook)))
  // Refused for now, or no leader: the next look goes on.
  const patient = Effect.catch(goOn, (cause) => Effect.logDebug("the rewrite waits", cause))
  const begun = Latch.makeUnsafe(false)
  const due = Effect.raceFirst(begun.await, nextLook)
  const loop = Effect.andThen(
    due,
    Effect.andThen(
      Effect.sync(() => begun.closeUnsafe()),
      patient
    )
  )
  yield* Effect.forkScoped(Effect.forever(loop))

  return Resealing.of({
    begin: Effect.gen(function* () {
      yield* leading
      if (sidecar.state().storageEnvelopeIndex === 0)
        return yield* new StorageEnvelopeNotEnabled({})
      if (applied.members.level < Level.resealable) yield* raiseLevel(Level.resealable)
      const term = yield* leading
      const outcome = yield* Effect.repeat(
        Effect.suspend(() => {
          const keyId = sidecar.state().active.storage
          return coordinator.reseal({ _tag: "BeginReseal", keyId }, { term })
        }),
        { while: ({ _tag }) => _tag === "Stale", times: staleTimesMax }
      )
      const { resealing } = applied
      invariant(resealing !== undefined, `a rewrite has begun after ${outcome._tag}`)
      begun.openUnsafe()
      const { begunIndex: index, keyId } = resealing
      return { keyId, index, wasAlreadyBegun: outcome._tag === "AlreadySo" }
    }),
    status: () => {
      const progress = applied.resealing ?? sealedFromStart(applied.members, sidecar.state())
      return (
        progress && statusOf(progress, sizeOf("kv", "sessions", "history").rowCount, pace.rate())
      )
    }
  })
})

/** Rotations that may overtake one call. */
const staleTimesMax = 8

/**
 * Step after step, while this node leads and nothing holds it up.
 *
 * A rewrite ends at a step that finds no row, and others write all the time. What they write is sealed
 * already. So once a step had nothing to seal, the next two are proposed at once: no write comes between
 * them.
 */
const makeGoOn = Effect.gen(function* () {
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const coordinator = yield* Coordinator
  const barrier = yield* QuiescenceBarrier
  const engine = yield* RaftEngine
  const space = yield* FreeSpace
  const nowMillis = yield* MonotonicClock.now

  /** What is to be proposed next; nothing if it is over, or has to wait. */
  const next = (): ResealCommand | undefined => {
    const { resealing } = applied
    if (resealing?.endedIndex !== 0 || barrier.state().isClosed) return undefined
    const keyId = sidecar.state().active.storage
    // Somebody has rotated: what it has come by is under an old DEK again.
    if (resealing.keyId !== keyId) return { _tag: "BeginReseal", keyId }
    return { _tag: "Reseal", keyId, rowsMax, bytesMax }
  }
  let isSealing = true
  const step = Effect.suspend(() => {
    const intake = engine.intake()
    const command = next()
    if (intake._tag === "Shut" || command === undefined) return Effect.succeed(false)
    const stepCount = isSealing ? 1 : 2
    const reservedBytes = stepCount * bytesMax
    const refusal = space.reserve(reservedBytes)
    if (refusal !== undefined) return Effect.fail(refusal)
    const startedAt = nowMillis()
    const proposed = coordinator.reseal(command, { term: intake.term })
    return Effect.all(
      Array.from({ length: stepCount }, () => proposed),
      { concurrency: 2 }
    ).pipe(
      Effect.ensuring(Effect.sync(() => space.release(reservedBytes))),
      Effect.andThen((outcomes) =>
        Effect.suspend(() => {
          isSealing = outcomes.some(
            (outcome) => outcome._tag === "Applied" && outcome.sealedCount > 0
          )
          const due =
            (nowMillis() - startedAt) * (1 / (isSealing ? share.sealing : share.passing) - 1)
          return Effect.sleep(Math.min(pauseMillis.max, Math.max(pauseMillis.min, due)))
        })
      ),
      Effect.as(true)
    )
  })
  return Effect.repeat(step, { while: (isGoing) => isGoing })
})

type Seen = Pick<Progress, "begunIndex" | "endedIndex" | "keyId" | "seenCount">

/** What a rewrite would have brought, of a cluster in which nothing was ever in plaintext. */
const sealedFromStart = (
  { isSealedFromStart }: Members,
  { keys, storageEnvelopeIndex: index }: SidecarState
): Seen | undefined => {
  const key = keys.find(
    ({ createdIndex, purpose }) => purpose === "storage" && createdIndex < index
  )
  return isSealedFromStart && key !== undefined
    ? { keyId: key.id, begunIndex: index, endedIndex: index, seenCount: 0 }
    : undefined
}

/** Rows that it has seen may be gone by now, and new ones there. */
const statusOf = (
  { begunIndex, endedIndex, keyId, seenCount }: Seen,
  storedCount: number,
  rate: number | undefined
) => {
  const rowCount = Math.max(storedCount, seenCount)
  return {
    ...{ keyId, begunIndex, endedIndex, seenCount, rowCount },
    ...(endedIndex === 0 && rate !== undefined && rate > 0
      ? { rowsPerSecond: rate, secondsLeft: (rowCount - seenCount) / rate }
      : {})
  }
}

export const layer = Layer.effect(Resealing, make)
