/**
 * Scrubs this node while it serves: the log forgets, the state is written anew, and last the log (SPEC §18).
 *
 * The log comes last and is short by then, because its writes wait for it. What must never happen: an entry
 * forgotten that a member needs, which the leader has seen to; a leader that pauses though another one could
 * lead. Proof: `test/layers/cleanup/Scrub.test.ts`, `test/e2e/Scrub.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Semaphore from "effect/Semaphore"
import { keyIdOf } from "../../domain/audit/EntrySealing.ts"
import * as SidecarState from "../../domain/encryption/SidecarState.ts"
import type { NodeStopped } from "../../domain/engine/Errors.ts"
import type { LogIndex } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import * as Position from "../../domain/raft/Position.ts"
import { successorOf } from "../../domain/raft/Successor.ts"
import { ScrubNotDone, ScrubSpaceLow, ScrubTooEarly } from "../../domain/scrub/Errors.ts"
import * as ScrubPlan from "../../domain/scrub/ScrubPlan.ts"
import { Opening } from "../../services/admission/Opening.ts"
import { Scrub, type ScrubFailure } from "../../services/cleanup/Scrub.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import type { EngineFailure } from "../../services/engine/EngineFailure.ts"
import { LogCompaction } from "../../services/engine/LogCompaction.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { Sidecar } from "../../services/engine/Sidecar.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { FreeSpace } from "../../services/storage/FreeSpace.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"
import * as StateRenewal from "./StateRenewal.ts"

/** For the log, which is short by then, and for what is written meanwhile. */
const spareBytes = 64 * Limits.mebibyte

/** Of a log that is written while its writes wait. */
const logBytesMax = 48 * Limits.mebibyte

/** A new file is a little larger where values do not fill its pages as they did. */
const neededBytesFor = (usedBytes: number): number => Math.ceil(1.25 * usedBytes) + spareBytes

const make = Effect.gen(function* () {
  const { freeBytesMin } = yield* NodeConfig
  const { nodeName } = yield* Opening
  const applied = yield* AppliedState
  const sidecar = yield* Sidecar
  const log = yield* RaftLogStore
  const space = yield* FreeSpace
  const store = yield* StateStore
  const renew = yield* makeRenew
  const { counters, report } = yield* Telemetry
  const alone = yield* Semaphore.make(1)

  const cutoverIndex = () => sidecar.state().raftEnvelopeCutoverIndex
  const written = () => ({ log: log.writtenAnew(), state: store.writtenAnew() })
  const readiness = (): ScrubPlan.Readiness => ({
    isClean:
      applied.members.isSealedFromStart ||
      ScrubPlan.isClean(written(), {
        cutoverIndex: cutoverIndex(),
        // Before a rewrite nobody knows; then it is as of the cutover that a new file is better than the old.
        sealedSince: applied.resealing?.clearUntil || cutoverIndex()
      }),
    neededBytes: neededBytesFor(store.sizeOf().usedBytes),
    freeBytes: Math.max(0, space.freeBytes() - freeBytesMin),
    ...(counters.snapshotSavedAtMillis === 0
      ? {}
      : { savedAtMillis: counters.snapshotSavedAtMillis })
  })
  const answer = (wasClean: boolean) => {
    const { log: logIndex = 0 as LogIndex, state: stateIndex = 0 as LogIndex } = written()
    return { wasClean, logIndex, stateIndex }
  }
  const run = Effect.fnUntraced(function* (again: boolean) {
    const state = sidecar.state()
    const raftKey = SidecarState.keyOf(state, state.active.raft)
    const through = ScrubPlan.forgottenThrough(
      cutoverIndex(),
      raftKey?.createdIndex ?? cutoverIndex()
    )
    if (through === 0) return yield* new ScrubTooEarly({})
    const { freeBytes, isClean, neededBytes } = readiness()
    if (isClean && !again) return answer(true)
    if (freeBytes < neededBytes) {
      return yield* new ScrubSpaceLow({ nodeName, neededBytes, freeBytes })
    }
    yield* renew(
      sealedBefore(log.reader, { from: through, until: applied.position.index, raftKey })
    )
    const done = answer(false)
    report({ _tag: "Scrubbed", logIndex: done.logIndex, stateIndex: done.stateIndex })
    return done
  })

  return Scrub.of({
    readiness,
    run: ({ again }) =>
      Effect.flatMap(alone.withPermitsIfAvailable(1)(run(again)), Effect.fromOption).pipe(
        Effect.catchTag("NoSuchElementError", () =>
          Effect.fail(new ScrubNotDone({ nodeName, reason: "inProgress" }))
        )
      )
  })
})

interface Span {
  /** Of the entry that brought the key, or of the cutover. */
  readonly from: LogIndex
  readonly until: LogIndex
  readonly raftKey: SidecarState.WrappedKey | undefined
}

const pageBytesMax = 256 * 1024

/**
 * The last entry under an earlier raft DEK. Writes that were under way when the DEK was rotated lie behind
 * the rotation, and are sealed under the earlier one still.
 */
function sealedBefore(
  log: Pick<RaftLogStore["Service"]["reader"], "entries" | "firstIndex">,
  { from, raftKey, until }: Span
): LogIndex {
  let through = from
  for (let next = Position.larger(Position.after(from), log.firstIndex()); next <= until; ) {
    const entries = log.entries(next, Position.after(until), pageBytesMax)
    for (const entry of entries) {
      if (entry.kind !== "normal") continue
      if (keyIdOf(entry) === raftKey?.id) return through
      through = entry.index
    }
    next = Position.plus(next, Math.max(1, entries.length))
  }
  return through
}

/** The steps, each of which may be the last: the next attempt begins anew. */
const makeRenew = Effect.gen(function* () {
  const compaction = yield* LogCompaction
  const engine = yield* RaftEngine
  const log = yield* RaftLogStore
  const store = yield* StateStore
  const { groupId, nodeName } = yield* Opening
  const { passes } = (yield* Telemetry).counters
  const context = Context.make(RaftEngine, engine).pipe(
    Context.add(RaftLogStore, log),
    Context.add(StateStore, store)
  )
  /** What fails so stops the node, whoever met it first. */
  const orStopped = <A>(write: Effect.Effect<A, EngineFailure>): Effect.Effect<A, NodeStopped> =>
    Effect.catch(write, (failure) => engine.betweenRounds(Effect.fail(failure)))
  /** Nobody may be there to take over: then its users wait a little. */
  const handOver = Effect.suspend(() => {
    const successor = successorOf(engine.status())
    return successor === undefined
      ? Effect.void
      : Effect.ignore(engine.transferLeadership(successor))
  })
  const notDone = (reason: ScrubNotDone["reason"], detail?: string) =>
    new ScrubNotDone({ nodeName, reason, ...(detail === undefined ? {} : { detail }) })
  /** Tells whoever asks how far it is. */
  const renewed = Effect.suspend(() => {
    const { rowCount } = store.sizeOf()
    passes.scrub = { seenCount: 0, rowCount }
    const met = (count: number) => {
      passes.scrub = { seenCount: (passes.scrub?.seenCount ?? 0) + count, rowCount }
    }
    return Effect.ensuring(
      StateRenewal.renew(groupId, met),
      Effect.sync(() => delete passes.scrub)
    )
  })
  const state: Effect.Effect<void, ScrubFailure> = renewed.pipe(
    Effect.provideContext(context),
    Effect.catchTags({
      DataDirectoryFailure: ({ message }) => Effect.fail(notDone("disk", message)),
      Outpaced: () => Effect.fail(notDone("outpaced")),
      Replaced: () => Effect.fail(notDone("behind")),
      RecordCorrupted: (failure) => orStopped(Effect.fail(failure)),
      SpaceLow: ({ message }) => Effect.fail(notDone("disk", message)),
      StateWriteFailure: (failure) => orStopped(Effect.fail(failure))
    })
  )
  return Effect.fnUntraced(function* (through: LogIndex) {
    yield* handOver
    yield* orStopped(store.flush)
    yield* orStopped(compaction.forget(through))
    yield* state
    yield* handOver
    yield* orStopped(compaction.forget(through))
    // Of a member that is far behind with applying: its writes would wait for long.
    if (log.bytes() > logBytesMax) return yield* notDone("outpaced")
    yield* orStopped(log.writeAnew)
  })
})

export const layer = Layer.effect(Scrub, make)
