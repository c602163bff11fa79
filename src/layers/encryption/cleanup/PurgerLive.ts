/**
 * Makes the leader propose the steps of a purge, one small entry at a time (SPEC §27).
 *
 * The leader notes each session's newest write, waits for the grace period, and drops the results up to those
 * writes. The notes are only in memory, so a new leader notes and waits again.
 * Proof: `test/layers/procedures/Purge.test.ts`, `test/simulation/operators/`.
 */

import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import type { LogIndex, Term } from "../../../domain/Ids.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import { type PurgeCommand, writesMax } from "../../../domain/replication/log/PurgeCommand.ts"
import type { SessionId, SessionSequence } from "../../../domain/replication/log/Request.ts"
import type { PurgeStatus, PurgeWork } from "../../../domain/server/api/PurgeApi.ts"
import { unfinishedRewrite } from "../../../domain/server/api/PurgeApi.ts"
import type { Purge } from "../../../domain/storage/PurgeRecord.ts"
import * as SessionTable from "../../../domain/store/session/SessionTable.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Purger } from "../../../services/encryption/Purger.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { SharedLead } from "../../../services/replication/SharedLead.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import { Coordinator } from "../../../services/store/Coordinator.ts"
import { awaitsSweep, KeyExpiry } from "../../../services/store/KeyExpiry.ts"
import * as BackgroundPace from "../../base/runtime/BackgroundPace.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import * as LeadingTerm from "../../membership/LeadingTerm.ts"

const checkIntervalMillis = 1_000

interface Notes {
  readonly begunIndex: LogIndex
  readonly term: Term
  /** When the grace period ends, by the monotonic clock. */
  readonly dueMillis: number
  /** The newest write of each session whose results are not dropped yet. */
  readonly writes: Array<SessionSequence>
}

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const engine = yield* RaftEngine
  const { sizeOf } = yield* StateStore
  const mark = yield* DamageMark
  const { counters } = yield* Telemetry
  const { backlogUntil } = yield* KeyExpiry
  const leading = yield* LeadingTerm.make
  const nowMillis = yield* MonotonicClock.now
  const { newestWrites, requireSoundHistory } = yield* makeReads
  const usesDatabase = Option.isSome(yield* Effect.serviceOption(SharedLead))
  const { beginStep } = yield* BackgroundPace.make
  const startSignal = Latch.makeUnsafe(false)
  let latestNotes: Notes | undefined

  const notesOf = ({ begunIndex }: Purge, term: Term): Notes | undefined =>
    latestNotes?.begunIndex === begunIndex && latestNotes.term === term ? latestNotes : undefined
  const workOf = (purge: Purge, term: Term): PurgeWork => {
    if (purge.stage === "results") {
      const notes = notesOf(purge, term)
      const leftMillis = notes === undefined ? purge.graceMillis : notes.dueMillis - nowMillis()
      if (notes === undefined || leftMillis > 0) {
        return { activity: "grace", leftCount: Math.ceil(leftMillis / 1_000) }
      }
      if (notes.writes.length > 0) return { activity: "results", leftCount: notes.writes.length }
    }
    const { history, resealing } = applied
    const leftCount = history === undefined ? 0 : Math.max(0, purge.revision + 1 - history.oldest)
    if (purge.stage === "results" || leftCount > 0 || resealing?.endedIndex !== 0) {
      return { activity: "history", leftCount }
    }
    const rowCount = mark.unlessDamaged(() => sizeOf("kv", "sessions", "history").rowCount) ?? 0
    return { activity: "rewrite", leftCount: Math.max(0, rowCount - resealing.seenCount) }
  }

  /** Takes the next step. Returns false if there is none to take now. */
  const step = Effect.gen(function* () {
    const { purge } = applied
    const intake = engine.intake()
    if (purge?.endedIndex !== 0 || intake._tag === "Shut") return false
    const { term } = intake
    const { begunIndex, graceMillis, stage } = purge
    const notes = notesOf(purge, term)
    const { activity } = workOf(purge, term)
    if (stage === "results" && notes === undefined) {
      const writes = yield* newestWrites
      latestNotes = { begunIndex, term, writes, dueMillis: nowMillis() + graceMillis }
    } else if (activity === "results") {
      const writes = notes!.writes.slice(0, writesMax)
      yield* coordinator.purge({ _tag: "PurgeResults", begunIndex, writes }, { term })
      notes!.writes.splice(0, writesMax)
    } else if (activity === "history") {
      yield* requireSoundHistory
      yield* coordinator.purge({ _tag: "PurgeHistory", begunIndex }, { term })
    } else return false
    return true
  })
  /** Waits until there may be a step to take. */
  const awaitWork = Effect.suspend(() => {
    const { position, purge } = applied
    const interval = Effect.sleep(checkIntervalMillis)
    // Only an entry can begin a purge.
    if (purge?.endedIndex !== 0)
      return Effect.andThen(engine.appliedBeyond(position.index), interval)
    const intake = engine.intake()
    if (intake._tag === "Shut" || counters.purgeObstacle !== undefined) return interval
    const { activity } = workOf(purge, intake.term)
    if (activity === "rewrite") return engine.appliedBeyond(position.index)
    const leftMillis = (notesOf(purge, intake.term)?.dueMillis ?? 0) - nowMillis()
    return activity === "grace" && leftMillis > 0
      ? Effect.sleep(Math.min(Math.ceil(leftMillis), checkIntervalMillis))
      : Effect.yieldNow
  })
  const round = Effect.gen(function* () {
    startSignal.closeUnsafe()
    const { rest } = beginStep()
    const outcome = yield* Effect.result(step)
    counters.purgeObstacle = outcome._tag === "Failure" ? outcome.failure.message : undefined
    if (outcome._tag === "Success" && outcome.success) return yield* rest()
    yield* Effect.raceFirst(startSignal.await, awaitWork)
  })
  yield* Periodic.forever("purge", round)

  const statusIn = (term: Term): PurgeStatus => {
    const { members, purge } = applied
    if (usesDatabase) return { refusal: "database" }
    if (members.level < Level.purge) return { refusal: "level" }
    if (purge === undefined) return {}
    if (purge.endedIndex !== 0) return { purge }
    const work = workOf(purge, term)
    const obstacle = work.activity === "rewrite" ? unfinishedRewrite : counters.purgeObstacle
    return { purge, work, ...(obstacle !== undefined && { obstacle }) }
  }
  /** A deposed leader could answer with an older purge, or with an older level. */
  const confirmedTerm = Effect.tap(leading, engine.readIndex)
  const propose = Effect.fnUntraced(function* (command: PurgeCommand, dueMillis?: number) {
    const term = yield* confirmedTerm
    const before = statusIn(term)
    if (before.refusal !== undefined) return before
    // The purge must cover the keys that have expired.
    const backlog = command._tag === "BeginPurge" ? yield* backlogUntil(dueMillis) : undefined
    if (backlog !== undefined) return dueMillis === undefined ? yield* awaitsSweep : { backlog }
    yield* coordinator.purge(command, { term })
    startSignal.openUnsafe()
    return statusIn(term)
  })
  return Purger.of({
    begin: (graceMillis, dueMillis) => propose({ _tag: "BeginPurge", graceMillis }, dueMillis),
    status: Effect.map(confirmedTerm, statusIn),
    finish: (begunIndex) => propose({ _tag: "FinishPurge", begunIndex })
  })
})

/** Reads the rows that a step will read. Damage then stops the purge, and not the leader that applies it. */
const makeReads = Effect.gen(function* () {
  const applied = yield* AppliedState
  const mark = yield* DamageMark
  const { groupId } = yield* Boot
  const store = yield* StateStore
  const read = <A>(rows: () => A): Effect.Effect<A, Error> =>
    Effect.catchCause(mark.reading(Effect.sync(rows)), (cause) =>
      Effect.fail(
        new Error(`the leader cannot read its state (${Cause.squash(cause)}); run \`sealog check\``)
      )
    )
  const newestWrites = Effect.gen(function* () {
    const writes: Array<SessionSequence> = []
    let after: SessionId | undefined
    do {
      after = yield* read(() => {
        const page = SessionTable.list(store.reader, groupId, { after, limit: writesMax })
        writes.push(...page.flatMap(({ sessionId }) => applied.newestWrite(sessionId) ?? []))
        return page.at(-1)?.sessionId
      })
      yield* Effect.yieldNow
    } while (after !== undefined)
    return writes
  })
  const requireSoundHistory = read(() => applied.rehearsePurge())
  return { newestWrites, requireSoundHistory }
})

export const layer: Layer.Layer<
  Purger,
  never,
  AppliedState | Boot | Coordinator | DamageMark | KeyExpiry | RaftEngine | StateStore | Telemetry
> = Layer.effect(Purger, make)
