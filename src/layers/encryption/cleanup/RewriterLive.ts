/**
 * Proposes a rewrite: one entry, after which every copy of the state seals the older rows under that entry's
 * key (SPEC §18). Also reports how far this node's own copy is.
 *
 * Proof: `test/layers/encryption/cleanup/Rewriter.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { StorageEnvelopeNotEnabled } from "../../../domain/encryption/Errors.ts"
import type { SidecarState } from "../../../domain/encryption/SidecarState.ts"
import type { LogIndex } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import type { Members } from "../../../domain/membership/members/Members.ts"
import * as Mark from "../../../domain/replication/integrity/Mark.ts"
import type { RewriteStatus } from "../../../domain/server/api/AdminApi.ts"
import * as RewriteRecord from "../../../domain/storage/RewriteRecord.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Rewriter } from "../../../services/encryption/Rewriter.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { Sidecar } from "../../../services/replication/Sidecar.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import { Coordinator } from "../../../services/store/Coordinator.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as LeadingTerm from "../../membership/LeadingTerm.ts"
import * as LevelUpgrade from "../../membership/LevelUpgrade.ts"

/** The maximum number of retries after a concurrent key rotation. */
const staleTimesMax = 8

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const mark = yield* DamageMark
  const store = yield* StateStore
  const { counters } = yield* Telemetry
  const coordinator = yield* Coordinator
  const { readIndex } = yield* RaftEngine
  const leading = yield* LeadingTerm.make
  const raiseLevel = yield* LevelUpgrade.make
  const nowMillis = yield* MonotonicClock.now
  const countRows = () =>
    mark.unlessDamaged(() => store.sizeOf("kv", "sessions", "history").rowCount) ?? 0
  const latest = () => applied.resealing ?? sealedFromStart(applied.members, sidecar.state())

  /** A copy that began before the rewrite's entry must be repeated, so it is no progress. */
  const copyProgress = (begunIndex: LogIndex) => {
    const { passes, scrubBegan } = counters
    const ended = { endedIndex: 0 as LogIndex }
    if (passes.scrub === undefined || scrubBegan.index < begunIndex)
      return { ...ended, seenCount: 0, rowCount: countRows() }
    const { seenCount } = passes.scrub
    const rowCount = Math.max(passes.scrub.rowCount, seenCount)
    const rowsPerSecond = (1_000 * seenCount) / (nowMillis() - scrubBegan.atMillis)
    const isKnown = rowsPerSecond > 0 && Number.isFinite(rowsPerSecond)
    const pace = isKnown && { rowsPerSecond, secondsLeft: (rowCount - seenCount) / rowsPerSecond }
    return { ...ended, seenCount, rowCount, ...pace }
  }

  return Rewriter.of({
    begin: Effect.gen(function* () {
      // A deposed leader could take a replaced key for the active one.
      yield* Effect.andThen(leading, readIndex)
      const { active, storageEnvelopeIndex } = sidecar.state()
      if (storageEnvelopeIndex === 0) return yield* new StorageEnvelopeNotEnabled({})
      const earlier = latest()
      if (earlier?.keyId === active.storage && earlier.endedIndex !== 0)
        return { keyId: earlier.keyId, index: earlier.begunIndex, wasAlreadyBegun: true }
      if (applied.members.level < Level.sealingCopies) yield* raiseLevel(Level.sealingCopies)
      const term = yield* leading
      const outcome = yield* Effect.repeat(
        Effect.suspend(() => {
          const keyId = sidecar.state().active.storage
          return coordinator.reseal({ _tag: "ResealAll", keyId, rowCount: countRows() }, { term })
        }),
        { while: ({ _tag }) => _tag === "Stale", times: staleTimesMax }
      )
      const { resealing } = applied
      invariant(resealing !== undefined, `a rewrite has begun (outcome: ${outcome._tag})`)
      const { begunIndex: index, keyId } = resealing
      return { keyId, index, wasAlreadyBegun: outcome._tag === "AlreadySo" }
    }),
    status: (): RewriteStatus | undefined => {
      const progress = latest()
      if (progress === undefined) return undefined
      const { begunIndex, endedIndex, keyId, seenCount } = progress
      const { resealing } = applied
      const writtenAnew = () => mark.unlessDamaged(store.writtenAnew)
      return {
        ...{ keyId, begunIndex, endedIndex, seenCount, rowCount: Math.max(countRows(), seenCount) },
        ...(RewriteRecord.isLeftToCopies(resealing) && { isByCopy: true }),
        ...(RewriteRecord.awaitsCopy(resealing, writtenAnew) && copyProgress(begunIndex)),
        ...(Mark.isConvicted(mark.current()) && { isDamaged: true })
      }
    }
  })
})

type Progress = Pick<RewriteRecord.Resealing, "begunIndex" | "endedIndex" | "keyId" | "seenCount">

/**
 * A cluster that was encrypted from the start has never held plaintext, so it needs no rewrite. For such a
 * cluster, this function returns a progress record as if a rewrite had already finished.
 */
const sealedFromStart = (
  { isSealedFromStart }: Members,
  { keys, storageEnvelopeIndex: index }: SidecarState
): Progress | undefined => {
  // No row is under a retired key, so the oldest key that is left stands for the first one.
  const [key] = keys
    .filter(({ purpose }) => purpose === "storage")
    .toSorted((one, other) => one.createdIndex - other.createdIndex)
  return isSealedFromStart && index !== 0 && key !== undefined
    ? { keyId: key.id, begunIndex: index, endedIndex: index, seenCount: 0 }
    : undefined
}

export const layer = Layer.effect(Rewriter, make)
