/**
 * This member's part in a check: it scans its state, answers a comparison, and accepts a verdict (SPEC §26).
 * Proof: `test/layers/replication/integrity/Check.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as RcMap from "effect/RcMap"
import * as Semaphore from "effect/Semaphore"
import { RecordCorrupted } from "../../../domain/base/bytes/Errors.ts"
import { Counters } from "../../../domain/base/telemetry/Counters.ts"
import { NodeStopped } from "../../../domain/replication/engine/Errors.ts"
import * as Mark from "../../../domain/replication/integrity/Mark.ts"
import * as PageDigests from "../../../domain/replication/integrity/PageDigests.ts"
import * as RowCheck from "../../../domain/replication/integrity/RowCheck.ts"
import * as StateScan from "../../../domain/replication/integrity/StateScan.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import type { Scanned } from "../../../domain/server/api/CheckApi.ts"
import * as KvMachine from "../../../domain/store/kv/KvMachine.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { Scrub } from "../../../services/encryption/Scrub.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { NodeStatus, unreadyOf } from "../../../services/node/NodeStatus.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import type { MemberCheck } from "../../../services/replication/Integrity.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { scanCondition } from "../../../services/storage/StateCondition.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import { StateMachine } from "../../../services/store/StateMachine.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as StateScrub from "../../encryption/cleanup/StateScrub.ts"
import * as TableEnd from "./TableEnd.ts"

const sliceMillis = 4
/** In the background, a scan rests this many times as long as it works, so it uses 5 % of the thread. */
const restFactor = 19
/** A slice can be long because the process was paused. */
const restMillisMax = 1_000
/** A node is idle once it has neither applied an entry nor served a read for this long. */
const idleMillis = 250
/** A member takes part in this many comparisons at once, and forgets the one that was idle the longest. */
const comparisonsMax = 16

const damagedMetadata = { problem: "damaged", table: "metadata", key: StateScan.noKey } as const

/** Has its own counters, so that the metrics of decryption show only the work for clients. */
const makeOpening = Effect.gen(function* () {
  const { groupId } = yield* Boot
  const { get: keys } = yield* Keystore
  return { groupId, keys, counters: new Counters() } satisfies StateScan.Opening
})

export const make = Effect.gen(function* () {
  const mark = yield* DamageMark
  const status = yield* NodeStatus
  const { scanNow, scanSlowly } = yield* makeScans
  const own: MemberCheck = {
    ...(yield* makeComparisons),
    CheckScan: () => scanNow,
    CheckHealth: () =>
      Effect.map(mark.canRebuild, (canRebuild) => ({
        canRebuild,
        mark: mark.current(),
        isReady: unreadyOf(status) === undefined
      }))
  }
  return { own, scanSlowly }
})

const makeScans = Effect.gen(function* () {
  const mark = yield* DamageMark
  const store = yield* StateStore
  const { counters } = yield* Telemetry
  const nowMillis = yield* MonotonicClock.now
  const opening = yield* makeOpening
  const { scanning, surplusRows, walkRisk } = yield* scanCondition
  // A scan follows the name tree, so it cannot see the rows that a write has missed.
  const markSurplus = (): void => {
    if (surplusRows?.exist()) mark.set("scan")
  }
  surplusRows?.listen(markSurplus)
  markSurplus()
  const turn = yield* Semaphore.make(1)
  const beginPass = yield* TableEnd.make
  /** While a caller waits, the running scan uses half of the thread, or all of it on an idle node. */
  let callerCount = 0
  const workCount = (): number => counters.entriesApplied + counters.reads

  /** A copy also verifies the counts of rows. That needs one view throughout, so a slow scan omits it. */
  const canBeCopied = Effect.isSuccess(
    Effect.provideService(StateScrub.requireWhole, StateStore, store)
  )

  const run = Effect.gen(function* () {
    yield* Effect.mapError(store.flush, ({ message: reason }) => new NodeStopped({ reason }))
    const wasMarked = mark.current() !== undefined
    const scan = new StateScan.StateScan(opening)
    const rowCount = mark.unlessDamaged(() => store.sizeOf(...RowCheck.tables).rowCount) ?? 0
    let work = { count: workCount(), atMillis: nowMillis() }
    const viewOf = yield* beginPass
    for (;;) {
      const view = yield* viewOf(scan.table!, scan.seenCount, callerCount > 0)
      const startedAt = nowMillis()
      // A new view has an empty cache, so the scan reads the nodes of the name tree from the file.
      const slice = Effect.map(store.snapshot, ({ reader }) => {
        const { count } = scan.findings
        scan.advance(reader, () => nowMillis() - startedAt >= sliceMillis, view)
        if (scan.findings.count > count) mark.set("scan")
      })
      yield* Effect.scoped(slice)
      if (scan.isComplete) break
      counters.passes.scan = { seenCount: scan.seenCount, rowCount }
      if (workCount() !== work.count) work = { count: workCount(), atMillis: nowMillis() }
      const isIdle = nowMillis() - work.atMillis > idleMillis
      const restMillis = (nowMillis() - startedAt) * (callerCount > 0 ? 1 : restFactor)
      yield* callerCount > 0 && isIdle
        ? Effect.yieldNow
        : Effect.sleep(Math.min(restMillis, restMillisMax))
    }
    // The status reads these too. A scan must not clear a mark that the status has set.
    if (scan.findings.count === 0) {
      store.sizeOf()
      store.writtenAnew()
    }
    const isThorough = callerCount > 0 || Mark.isConvicted(mark.current())
    if (
      scan.findings.count === 0 &&
      isThorough &&
      (!(yield* canBeCopied) || surplusRows?.exist())
    ) {
      scan.findings.add(damagedMetadata)
      mark.set("scan")
    }
    const { count: findingCount, listed: findings } = scan.findings
    if (findingCount === 0 && wasMarked) mark.clear("read", "scan")
    counters.scans += 1
    const hasChecksums = store.hasChecksums()
    return { rowCount: scan.seenCount, findingCount, findings, hasChecksums } satisfies Scanned
  }).pipe(Effect.scoped, Effect.ensuring(Effect.sync(() => delete counters.passes.scan)))

  const runUnlessFatal = Effect.gen(function* () {
    if (walkRisk() !== "proven") return yield* scanning(run)
    return yield* new RecordCorrupted({
      record: "state",
      groupId: opening.groupId,
      reason: "inconsistent"
    })
  })

  // Counting the rows and opening a view also read the file, so they can meet damage too.
  const scanSlowly = Effect.catchTag(
    turn.withPermit(mark.reading(runUnlessFatal)),
    "RecordCorrupted",
    (): Effect.Effect<Scanned> => {
      mark.set("scan")
      const hasChecksums = store.hasChecksums()
      return Effect.succeed({
        rowCount: 0,
        findingCount: 1,
        findings: [damagedMetadata],
        hasChecksums
      })
    }
  )
  const scanNow = Effect.acquireUseRelease(
    Effect.sync(() => callerCount++),
    () => scanSlowly,
    () => Effect.sync(() => callerCount--)
  )
  return { scanNow, scanSlowly }
})

interface Comparison {
  readonly digests: PageDigests.PageDigests
  readonly firstFile: unknown
  readonly stopWatching: () => void
}

const makeComparisons = Effect.gen(function* () {
  const engine = yield* RaftEngine
  const mark = yield* DamageMark
  const scrub = yield* Scrub
  const store = yield* StateStore
  const { walkRisk } = yield* scanCondition
  const { readTimeoutMillis } = yield* NodeConfig
  const opening = yield* makeOpening
  // A program's own machine may be nondeterministic. A rebuild would hide that, and not cure it.
  const isDeterministic = (yield* StateMachine).apply === KvMachine.apply
  const comparisons = new Map<string, Comparison>()
  const openView = yield* TableEnd.makeOpenView
  /** The view of each comparison that must pass a writer. It outlasts the wait for the slowest member. */
  const views = yield* RcMap.make({
    lookup: (_id: string) => openView,
    idleTimeToLive: 4 * readTimeoutMillis,
    capacity: comparisonsMax
  })
  const nextKeyOf = ({ from, id, table }: PageDigests.Request) =>
    RcMap.get(views, id).pipe(
      Effect.orElseSucceed(() => undefined),
      Effect.map((view) => ({ key: StateScan.keyAfter(table, from, view) })),
      Effect.scoped
    )

  const end = (id: string) => {
    comparisons.get(id)?.stopWatching()
    comparisons.delete(id)
  }
  const begin = (): Comparison => {
    if (comparisons.size >= comparisonsMax) end(comparisons.keys().next().value!)
    const digests = new PageDigests.PageDigests()
    const firstFile = store.writtenAnew()
    const stopWatching = store.watch((changes) => digests.observe(changes))
    return { digests, stopWatching, firstFile }
  }
  const answerOf = (request: PageDigests.Request) => {
    const comparison = comparisons.get(request.id) ?? begin()
    comparisons.delete(request.id)
    comparisons.set(request.id, comparison)
    return comparison.digests.answer(request, store.reader, store.writtenAnew(), opening)
  }
  return {
    CheckPage: Effect.fnUntraced(function* (request) {
      if (engine.isRolledBack())
        return yield* new NodeStopped({ reason: "its log went back in time" })
      const reached = yield* engine
        .appliedBeyond(Position.before(request.index))
        .pipe(RunningClock.timeout(readTimeoutMillis), Effect.option)
      const halt = engine.halted()
      if (halt !== undefined) return yield* new NodeStopped({ reason: halt.reason })
      if (Option.isNone(reached) || walkRisk() === "proven") return undefined
      const answer = mark.unlessDamaged(() => answerOf(request))
      if (answer?.page?.digests.includes(PageDigests.damaged)) mark.set("read")
      return answer && request.wantsNextKey
        ? { ...answer, next: yield* nextKeyOf(request) }
        : answer
    }),
    CheckVerdict: Effect.fnUntraced(function* ({ id, verdict }) {
      yield* RcMap.invalidate(views, id)
      const comparison = comparisons.get(id)
      end(id)
      const isCurrent =
        comparison !== undefined &&
        mark.unlessDamaged(() => comparison.firstFile === store.writtenAnew())
      if (!isCurrent || verdict === undefined) return
      if (verdict === "equal") mark.clear("differs")
      else mark.set(isDeterministic ? verdict : "differs")
      if (mark.current() === undefined) yield* scrub.addChecksums
    })
  } satisfies Pick<MemberCheck, "CheckPage" | "CheckVerdict">
})
