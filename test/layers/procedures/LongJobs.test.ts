/**
 * Every job that an operator waits for ends beside writers that never pause.
 *
 * Between any two steps of a job, the writer adds more than a step passes. So a job that chases the writer
 * never ends, and fails at the limit of steps. No real time is involved.
 */
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { kibibyte, mebibyte } from "../../../src/domain/Limits.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import {
  ClusterAdmin,
  KekProvider,
  KeyEncryptionKey,
  Kv,
  KvStore,
  Member,
  MemoryCluster,
  NodeName,
  NodeProcedures,
  runProcedure
} from "../../../src/index.ts"
import * as KvRanges from "../../../src/layers/library/values/KvRanges.ts"
import { OwnNode } from "../../../src/layers/node/OwnNode.ts"
import * as KvExport from "../../../src/layers/procedures/KvExport.ts"
import type { NodeSettings } from "../../../src/services/node/NodeConfig.ts"
import { Integrity } from "../../../src/services/replication/Integrity.ts"
import { RaftEngine } from "../../../src/services/replication/RaftEngine.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { Coordinator } from "../../../src/services/store/Coordinator.ts"
import type { RangeOptions } from "../../../src/services/store/KvStore.ts"
import { MemoryDatabase, SharedLog, SharedLogMemory, SharedNode } from "../../../src/shared.ts"
import { inTime } from "../../support/FrontedCluster.ts"
import { csprng } from "../../support/MemoryNode.ts"

const value = Buffer.alloc(64 * kibibyte, "v")
const oldKeys = Array.from({ length: 24 }, (_, at) => `${at < 12 ? "g" : "t"}/${at}`)

const writers = {
  "adds keys that sort last": (count: number) => `z/${1e6 + count}`,
  "adds keys that sort first": (count: number) => `a/${2e6 - count}`,
  "adds ascending keys in the middle": (count: number) => `m/${1e6 + count}`,
  "overwrites large values with a history": (count: number) => oldKeys[count % oldKeys.length]!
}
type Writer = keyof typeof writers

/** The number of values that the writer adds at a step of each kind. A step passes fewer. */
const bursts = { stride: 36, summary: 18, page: 6 }
const stepsMax = 200

/** A node's services, including those that its layer's type hides. */
type Node = Context.Context<Coordinator | Integrity | KvStore | OwnNode | RaftEngine | StateStore>

/** What a job needs besides the services of the first node. */
interface Scene {
  readonly cluster: MemoryCluster
  readonly database: SharedLog["Service"]
  readonly open: (name: string) => Effect.Effect<unknown, unknown, Scope.Scope>
  readonly useKek: (kek: KeyEncryptionKey) => void
  /** Counts a step, and lets the writer add this many values. */
  readonly step: (burst: number) => Effect.Effect<void>
  /** From now on, this much time seems to pass in each read of a view. */
  readonly slowDownReads: (millis: number) => void
}

interface Job {
  readonly memberCount?: number
  readonly isPlaintext?: boolean
  readonly isInDatabase?: boolean
  readonly settings?: Partial<NodeSettings>
  readonly run: (
    scene: Scene
  ) => Effect.Effect<unknown, unknown, ClusterAdmin | Scope.Scope | Services>
}
type Services = Node extends Context.Context<infer All> ? All : never

/** Makes each stride of a rewrite or a purge, and each page of a scrub, a step. */
const stepAtStridesAndCopies = Effect.fnUntraced(function* ({ step }: Scene) {
  const coordinator = yield* Coordinator
  const engine = yield* RaftEngine
  const store = yield* StateStore
  const [{ purge, reseal }, { betweenRounds }, { stage }] = [coordinator, engine, store]
  let proposalCount = 0
  const inStride = <A, E>(proposal: Effect.Effect<A, E>) =>
    Effect.suspend(() => {
      proposalCount += 1
      return Effect.onExit(proposal, () =>
        --proposalCount === 0 ? step(bursts.stride) : Effect.void
      )
    })
  Object.assign(coordinator, {
    purge: (...request) => inStride(purge(...request)),
    reseal: (...request) => inStride(reseal(...request))
  } satisfies Partial<typeof coordinator>)
  // No write is applied while the engine is paused, but one round precedes each pause.
  let isPaused = false
  const pause = (isOn: boolean) =>
    Effect.sync(() => {
      isPaused = isOn
    })
  Object.assign(engine, {
    betweenRounds: (work) =>
      Effect.andThen(
        step(bursts.page),
        betweenRounds(Effect.ensuring(Effect.andThen(pause(true), work), pause(false)))
      )
  } satisfies Partial<typeof engine>)
  Object.assign(store, {
    stage: Effect.map(stage, (staging) => {
      const write = staging.write.bind(staging)
      const afterPage = () => (isPaused ? Effect.void : step(bursts.page))
      return Object.assign(staging, {
        write: (rows) => Effect.tap(write(rows), afterPage)
      } satisfies Partial<typeof staging>)
    })
  })
})

/** Returns a store whose pages are short, and are steps. */
const pagedStore = ({ step }: Scene) =>
  Effect.map(KvStore, (store) => ({
    ...store,
    range: (options: RangeOptions) =>
      Effect.tap(store.range({ ...options, limit: 4 }), () => step(bursts.page))
  }))

const check = Effect.fnUntraced(function* ({ slowDownReads, step }: Scene) {
  const store = yield* StateStore
  const { own } = yield* Integrity
  const { CheckPage } = own
  Object.assign(own, {
    CheckPage: (request) =>
      Effect.tap(CheckPage(request), () =>
        step(request.wantsSummary ? bursts.summary : bursts.page)
      )
  } satisfies Partial<typeof own>)
  // A scan opens a view for each slice, which ends after one page if reads are slow.
  slowDownReads(5)
  const beforeView = Effect.andThen(step(bursts.page), Effect.orDie(store.flush))
  Object.assign(store, { snapshot: Effect.andThen(beforeView, store.snapshot) })
  const { comparedCount, isClean, members } = yield* runProcedure(NodeProcedures.checkCluster())
  expect(isClean).toBe(true)
  expect(members[0]!.rowCount).toBeGreaterThanOrEqual(oldKeys.length)
  expect(comparedCount).toBeGreaterThan(0)
})

/** A link must be faster than the writer, so here the writer adds only half of what a step passes. */
const addMember = Effect.fnUntraced(function* ({ cluster, open, step }: Scene) {
  const nodeName = NodeName.make("n4")
  const { network } = cluster.placeOf(nodeName)
  const snapshots = new Set<number>()
  network.piece = ({ snapshot }) => {
    snapshots.add(snapshot.index)
    return Effect.andThen(step(1), Effect.sleep(100))
  }
  network.fate = ({ to }) => [to === 4 ? 150 : 0]
  for (let count = 0; count < 24; count++) yield* step(1)
  yield* Effect.forkScoped(open(nodeName))
  yield* Effect.sleep(200)
  const address = cluster.addressOf(nodeName)
  const added = yield* (yield* ClusterAdmin).add({ nodeName, address, learner: false })
  expect(added.role).toBe("voter")
  expect(snapshots.size).toBe(1)
})

const jobs: Record<string, Job> = {
  "the encryption": {
    isPlaintext: true,
    run: Effect.fnUntraced(function* (scene) {
      yield* stepAtStridesAndCopies(scene)
      const job = NodeProcedures.encryptEverything()
      expect(yield* runProcedure(job)).toMatchObject({ isClean: true })
    })
  },
  "a rotation with its rewrite and retirement": {
    run: Effect.fnUntraced(function* (scene) {
      yield* stepAtStridesAndCopies(scene)
      const { replacedKeyId } = yield* runProcedure(
        NodeProcedures.rotateDek({ purpose: "storage" })
      )
      yield* runProcedure(NodeProcedures.retireDek({ keyId: replacedKeyId }))
    })
  },
  "a change of the KEK": {
    run: Effect.fnUntraced(function* (scene) {
      yield* stepAtStridesAndCopies(scene)
      const kek = new KeyEncryptionKey(Buffer.alloc(32, 2))
      const result = yield* runProcedure(NodeProcedures.changeKek({ name: "new", kek }), (event) =>
        Effect.sync(() => {
          if (event._tag === "Step" && event.step === "removeSlots") scene.useKek(kek)
        })
      )
      expect(result).toMatchObject({ removed: ["kek"], waitsFor: [] })
      expect(result).not.toHaveProperty("uncompacted")
    })
  },
  "`compact`": {
    run: (scene) =>
      Effect.andThen(stepAtStridesAndCopies(scene), runProcedure(NodeProcedures.compact()))
  },
  "`purge`": {
    run: (scene) =>
      Effect.andThen(
        stepAtStridesAndCopies(scene),
        runProcedure(NodeProcedures.purge({ graceMillis: 0 }))
      )
  },
  "`check`": { memberCount: 2, run: check },
  "a backup": {
    run: Effect.fnUntraced(function* ({ step }) {
      const rpc = yield* (yield* OwnNode).connect
      const pieces = yield* Stream.runCollect(
        Stream.tap(rpc.SnapshotSave(), () => step(bursts.page))
      )
      expect(Buffer.concat(pieces).length).toBeGreaterThan(oldKeys.length * value.length)
    })
  },
  "a stale export whose view a scrub closes": {
    run: Effect.fnUntraced(function* (scene) {
      const compact = yield* Effect.cached(
        Effect.andThen(runProcedure(NodeProcedures.compact()), Effect.sleep(200)).pipe(
          Effect.provideContext(yield* Effect.context<OwnNode>())
        )
      )
      const store = yield* pagedStore(scene)
      const keys: Array<string> = []
      const range = (options: RangeOptions) =>
        Effect.tap(store.range(options), ({ entries }) => {
          keys.push(...entries.map(({ key }) => Buffer.from(key).toString()))
          return compact
        })
      const summary = yield* KvExport.toWriter(
        { range, isStale: true },
        "the test",
        () => Effect.void
      )
      expect(summary.lastRevision).toBeGreaterThan(summary.firstRevision)
      expect(keys).toEqual(expect.arrayContaining(oldKeys))
      expect(summary.count).toBe(new Set(keys).size)
    })
  },
  "a range's deletion": {
    run: Effect.fnUntraced(function* (scene) {
      const before = yield* Kv.find(oldKeys.at(-1)!)
      const { deletedCount } = yield* KvRanges.remove(yield* pagedStore(scene), Span.all)
      expect(deletedCount).toBeGreaterThanOrEqual(oldKeys.length)
      const { entries } = yield* (yield* KvStore).range({ span: Span.all, limit: 1_000 })
      expect(entries.filter(({ createRevision }) => createRevision <= before!.revision)).toEqual([])
    })
  },
  "a new member's catch-up and promotion": {
    memberCount: 3,
    settings: { compactionBytes: mebibyte / 2, compactionTailEntries: 1, learnerLagMax: 2 },
    run: addMember
  },
  "a database's compaction": {
    isInDatabase: true,
    run: Effect.fnUntraced(function* ({ database, step }) {
      const { saveSnapshot } = database
      const { last } = yield* database.head
      Object.assign(database, {
        saveSnapshot: (lead, { at, bytes }) =>
          saveSnapshot(lead, {
            at,
            bytes: Stream.tap(bytes, () => step(bursts.page))
          })
      } satisfies Partial<typeof database>)
      yield* runProcedure(NodeProcedures.compact())
      expect((yield* database.head).trimmed.index).toBeGreaterThanOrEqual(last.index)
    })
  }
}

/** Starts the job's nodes, and stores the old keys. */
const prepare = Effect.fnUntraced(function* (job: Job, writer: Writer, step: Scene["step"]) {
  let kek = new KeyEncryptionKey(Buffer.alloc(32, 1))
  const useKek = (next: KeyEncryptionKey) => {
    kek = next
  }
  const testClock = yield* Clock.Clock
  let [readMillis, extraNanos] = [0, 0n]
  const clock: Clock.Clock = Object.assign(Object.create(testClock), {
    monotonicTimeNanosUnsafe: () => testClock.monotonicTimeNanosUnsafe() + extraNanos
  })
  const surroundings = Layer.mergeAll(
    Layer.succeed(KekProvider, { source: "test", load: Effect.sync(() => kek) }),
    Layer.succeed(Clock.Clock, clock),
    Logger.layer([])
  )
  const keepHistoryBytes = writer.includes("history") ? 1_024 * mebibyte : 0
  const settings = { keepHistoryBytes, ...job.settings }
  const names = ["n1", "n2", "n3"].slice(0, job.memberCount ?? 1)
  const cluster = new MemoryCluster(names)
  const open = (name: string) =>
    Member.layerKvMemory({
      cluster,
      nodeName: NodeName.make(name),
      beginSealed: job.isPlaintext !== true,
      csprng: csprng(Number(name.slice(1))),
      settings
    }).pipe(Layer.provide(surroundings), Layer.build)
  const log = yield* Layer.build(
    SharedLogMemory.layer({ database: new MemoryDatabase(), log: "a" })
  )
  const shared = Layer.provide(SharedNode.layerKv({ sealing: "required", settings }), [
    Layer.succeedContext(log),
    surroundings
  ])
  const [first] = job.isInDatabase
    ? [yield* Layer.build(shared)]
    : yield* Effect.forEach(names, open, { concurrency: "unbounded" })
  const node = first as unknown as Context.Context<ClusterAdmin | Services>
  const slowDownReads = (millis: number) => {
    readMillis = millis
    const store = Context.get(node, StateStore)
    const snapshot = Effect.map(store.snapshot, (view) => {
      const range: typeof view.reader.range = (...request) => {
        extraNanos += BigInt(readMillis * 1e6)
        return view.reader.range(...request)
      }
      return { ...view, reader: { ...view.reader, range } }
    })
    Object.assign(store, { snapshot })
  }
  for (const key of oldKeys) yield* Effect.provideContext(Kv.put(key, value), node)
  const scene: Scene = {
    cluster,
    database: Context.get(log, SharedLog),
    open,
    slowDownReads,
    step,
    useKek
  }
  return { node, scene }
})

describe.each(Object.keys(writers) as Array<Writer>)("beside a writer that %s", (writer) => {
  it.effect.each(Object.keys(jobs))("%s ends", (name) =>
    Effect.gen(function* () {
      const job = jobs[name]!
      const failure = yield* Deferred.make<never, unknown>()
      let [stepCount, writeCount] = [0, 0]
      const step = (burst: number): Effect.Effect<void> =>
        Effect.suspend((): Effect.Effect<unknown, unknown> => {
          if (++stepCount > stepsMax) return Effect.fail(new Error(`no end in ${stepsMax} steps`))
          const keys = Array.from({ length: burst }, () => writers[writer](writeCount++))
          const puts = keys.map((key) => Kv.put(key, value))
          return Effect.provideContext(Effect.all(puts, { concurrency: "unbounded" }), node)
        }).pipe(
          Effect.catchCause((cause) => Deferred.failCause(failure, cause)),
          Effect.asVoid
        )
      const { node, scene } = yield* inTime(prepare(job, writer, step))
      const run = Effect.provideContext(job.run(scene), node)
      yield* inTime(Effect.raceFirst(run, Deferred.await(failure)), 120_000)
      expect(stepCount).toBeGreaterThan(2)
    })
  )
})
