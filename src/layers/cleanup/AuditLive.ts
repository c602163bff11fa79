/**
 * Looks at everything that this node keeps, in turns of its thread (SPEC §18).
 *
 * The state is that of one moment, and everything acknowledged before is in it. What must never happen: a
 * node that answers nobody while it looks; memory that grows with what it looks at. Proof:
 * `test/contracts/Audit.ts`, `test/e2e/Audit.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Schedule from "effect/Schedule"
import * as Semaphore from "effect/Semaphore"
import * as ReplicatedState from "../../domain/apply/ReplicatedState.ts"
import * as FileHistory from "../../domain/audit/FileHistory.ts"
import { LogAudit } from "../../domain/audit/LogAudit.ts"
import type { MemberAudit } from "../../domain/audit/MemberAudit.ts"
import type { SealCount } from "../../domain/audit/SealCount.ts"
import * as StateAudit from "../../domain/audit/StateAudit.ts"
import type { LogIndex } from "../../domain/Ids.ts"
import { version } from "../../domain/Version.ts"
import { Opening } from "../../services/admission/Opening.ts"
import { Audit } from "../../services/cleanup/Audit.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import { Remains } from "../../services/storage/Remains.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"
import * as ThreadTurns from "../ThreadTurns.ts"

/** Between two turns, as long as one: half of the thread is for whoever else needs it. */
const restMillis = 4

/** What is looked at page by page. */
interface Paged {
  readonly isComplete: boolean
  readonly seenCount: number
  readonly next: () => void
}

const make = Effect.gen(function* () {
  const { clusterId, groupId, incarnation, memberId, nodeName } = yield* Opening
  const remains = yield* Remains
  const log = yield* RaftLogStore
  const store = yield* StateStore
  const { passes } = (yield* Telemetry).counters
  const thread = yield* ThreadTurns.make
  // Each holds the pages of its moment: several at once would take the disk.
  const turn = yield* Semaphore.make(1)

  const lookedAt = <A extends Paged>(audit: A, seenBefore: number): Effect.Effect<A> =>
    Effect.gen(function* () {
      while (!audit.isComplete) {
        yield* thread.run((isOver) =>
          Effect.sync(() => {
            do audit.next()
            while (!audit.isComplete && !isOver())
          })
        )
        const { rowCount = 0 } = passes.audit ?? {}
        passes.audit = { seenCount: seenBefore + audit.seenCount, rowCount }
        if (!audit.isComplete) yield* Effect.sleep(restMillis)
      }
      return audit
    })

  const read = Effect.gen(function* () {
    // A node whose state cannot be written or read stops by itself.
    yield* Effect.orDie(store.flush)
    const { reader } = yield* store.snapshot
    const atMillis = yield* Clock.currentTimeMillis
    const state =
      (yield* Effect.orDie(Effect.fromResult(ReplicatedState.load(reader, groupId)))) ??
      ReplicatedState.initial({ groupId, clusterId })
    const { raftEnvelopeCutoverIndex: cutoverIndex, storageEnvelopeIndex } = state.sidecar
    const logAudit = new LogAudit(log.reader, state)
    const entryCount = logAudit.last - logAudit.first + 1
    yield* Effect.acquireRelease(
      Effect.sync(() => {
        const { rowCount } = store.sizeOf(...StateAudit.tables)
        passes.audit = { seenCount: 0, rowCount: entryCount + rowCount }
      }),
      () => Effect.sync(() => delete passes.audit)
    )
    const { entries, first, last } = yield* lookedAt(logAudit, 0)
    const stateAudit = new StateAudit.StateAudit(reader, state)
    const { results, values } = yield* lookedAt(stateAudit, entryCount)
    const counts = { entries: entries.count, values: values.count, results: results.count }
    return {
      clusterId,
      memberId,
      nodeName,
      incarnation,
      softwareVersion: version,
      atMillis,
      appliedIndex: state.applied.index,
      storageEnvelopeIndex,
      cutoverIndex,
      firstIndex: first,
      lastIndex: last,
      ...counts,
      ...filesMayKeep(state, counts, { log: log.writtenAnew(), state: store.writtenAnew() }),
      remains: yield* remains.read
    } satisfies MemberAudit
  })

  return Audit.of({ read: turn.withPermit(Effect.scoped(read)), confirmed: yield* makeConfirmed })
})

/** Why the files of the log and of the state may have plaintext left that no count sees. */
function filesMayKeep(
  { members, resealing, sidecar }: ReplicatedState.ReplicatedState,
  { entries, results, values }: Record<"entries" | "results" | "values", SealCount>,
  writtenAnew: Record<"log" | "state", LogIndex | undefined>
): Pick<MemberAudit, "logMayKeep" | "stateMayKeep"> {
  const { isSealedFromStart } = members
  const logMayKeep = FileHistory.whyLogMayKeep({
    isSealedFromStart,
    clearCount: notSealed(entries),
    cutoverIndex: sidecar.raftEnvelopeCutoverIndex,
    writtenAnew: writtenAnew.log
  })
  const stateMayKeep = FileHistory.whyStateMayKeep({
    isSealedFromStart,
    clearCount: notSealed(values) + notSealed(results),
    storageEnvelopeIndex: sidecar.storageEnvelopeIndex,
    writtenAnew: writtenAnew.state,
    cleanSince: resealing?.clearUntil || undefined
  })
  return {
    ...(logMayKeep === undefined ? {} : { logMayKeep }),
    ...(stateMayKeep === undefined ? {} : { stateMayKeep })
  }
}

const notSealed = ({ clearCount, unreadableCount }: SealCount): number =>
  clearCount + unreadableCount

/** How often a leader is looked for while there is none. */
const pauseMillis = 100

const makeConfirmed = Effect.gen(function* () {
  const { readIndex } = yield* RaftEngine
  const { surveyTimeoutMillis } = yield* NodeConfig
  return readIndex.pipe(
    Effect.retry(Schedule.spaced(pauseMillis)),
    Effect.timeoutOption(surveyTimeoutMillis),
    Effect.match({ onFailure: () => false, onSuccess: Option.isSome })
  )
})

export const layer: Layer.Layer<
  Audit,
  never,
  Remains | NodeConfig | Opening | RaftEngine | RaftLogStore | StateStore | Telemetry
> = Layer.effect(Audit, make)
