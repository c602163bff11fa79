/** SPEC §22: the waiters of locks and elections are woken without a history. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Queue from "effect/Queue"
import * as Stream from "effect/Stream"
import * as Tracer from "effect/Tracer"
import * as TestClock from "effect/testing/TestClock"
import { LeaseId, type Revision } from "../../../src/domain/Ids.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import * as LocksLive from "../../../src/layers/library/locks/LocksLive.ts"
import * as RemoteLockWaiter from "../../../src/layers/library/locks/RemoteLockWaiter.ts"
import * as NodeFront from "../../../src/layers/server/forwarding/NodeFront.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { Elections } from "../../../src/services/library/Elections.ts"
import { Locks } from "../../../src/services/library/Locks.ts"
import { AppliedState } from "../../../src/services/replication/AppliedState.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { Watch, type WatchOptions } from "../../../src/services/store/Watch.ts"
import { settled, start } from "../../support/Fibers.ts"
import { flipInValue } from "../../support/FlippedValue.ts"
import { memoryNode } from "../../support/MemoryNode.ts"
import { ready } from "../../support/NodeCalls.ts"
import { servedNodeAt } from "../../support/ServedNode.ts"

const key = Buffer.from("k")
const behind = (revision: number) => (revision + 1) as Revision

const served = Effect.fnUntraced(function* (
  way: "embedded" | "remote",
  options: Parameters<typeof servedNodeAt>[0] = {}
) {
  const { address, node } = yield* servedNodeAt(options)
  const services: Context.Context<KvStore | Leases | Watch> =
    way === "remote"
      ? yield* Layer.build(SealogClient.layer({ endpoints: [address] }))
      : yield* Effect.provideContext(Layer.build(Layer.fresh(NodeFront.layer)), node)
  const { changes, keep } = Context.get(services, Watch)
  const starts = yield* Queue.bounded<void>(100)
  /** Reports each watch that has started. `rewrite` stands for a node that understands only some options. */
  const watchOf = (rewrite = (options: WatchOptions) => options) =>
    Watch.of({
      keep,
      changes: (options) =>
        changes({ ...rewrite(options), marks: true }).pipe(
          Stream.mapEffect((set, at) =>
            Effect.as(at === 0 ? Queue.offer(starts, undefined) : Effect.void, set)
          )
        )
    })
  const started = Effect.andThen(Queue.take(starts), settled)
  return {
    started,
    store: Context.get(services, KvStore),
    hasHistory: () => Context.get(node, AppliedState).history !== undefined,
    /** Builds the locks and the elections of one more program. */
    program: (rewrite?: (options: WatchOptions) => WatchOptions) =>
      Layer.mergeAll(LocksLive.layer(), LocksLive.elections()).pipe(
        Layer.provideMerge(Layer.succeedContext(Context.add(services, Watch, watchOf(rewrite)))),
        Layer.build
      ),
    /** Returns once the wait has started. The fiber yields the changes that the stream has delivered. */
    waiting: (from: Revision, span = Span.only(key)) =>
      watchOf()
        .changes({ span, from, isKeyWait: true })
        .pipe(
          Stream.filter(({ changes }) => changes.length > 0),
          Stream.take(1),
          Stream.runCollect,
          Effect.forkScoped,
          Effect.tap(() => started)
        )
  }
})

type Program = Elections | KvStore | Leases | Locks | Watch
type Hold = (work: Effect.Effect<void>) => Effect.Effect<unknown, unknown, Program>

const lock: Hold = (work) => Locks.use((locks) => locks.withLock("job", () => work))
const holds: Readonly<Record<string, Hold>> = {
  lock,
  election: (work) => Elections.use((elections) => elections.campaign("job", "", () => work)),
  "lock of the HTTP gateway": Effect.fnUntraced(function* (work) {
    const leaseId = LeaseId.make(crypto.randomUUID().replaceAll("-", ""))
    yield* Leases.use((leases) => leases.grant({ leaseId, ttlMillis: 600_000 }))
    const { leave, take } = yield* RemoteLockWaiter.make
    yield* take({ name: "job", leaseId })
    yield* work
    yield* leave({ name: "job", leaseId })
  })
}

/** Lets one program wait behind another, and returns once both have had their turn. */
const contend = Effect.fnUntraced(function* (
  { program, started }: Effect.Success<ReturnType<typeof served>>,
  hold: Hold,
  rewrite?: (options: WatchOptions) => WatchOptions
) {
  const [isHeld, isDone] = [yield* Deferred.make<void>(), yield* Deferred.make<void>()]
  const work = Effect.andThen(Deferred.succeed(isHeld, undefined), Deferred.await(isDone))
  const holder = yield* start(Effect.provideContext(hold(work), yield* program(rewrite)))
  yield* Deferred.await(isHeld)
  const waiter = yield* start(Effect.provideContext(hold(Effect.void), yield* program(rewrite)))
  yield* started
  expect(waiter.pollUnsafe()).toBeUndefined()
  yield* Deferred.succeed(isDone, undefined)
  yield* Fiber.joinAll([holder, waiter])
})

describe.for(["embedded", "remote"] as const)("%s,", (way) => {
  it.live.each(Object.keys(holds))("a contended %s leaves the history off", (name) =>
    Effect.gen(function* () {
      const cluster = yield* served(way)
      yield* contend(cluster, holds[name]!)
      expect(cluster.hasHistory()).toBe(false)
    })
  )

  it.live("a lock also passes on if its waiter gets an ordinary watch, as from an older node", () =>
    Effect.gen(function* () {
      const cluster = yield* served(way)
      yield* contend(cluster, lock, ({ from, span }) => ({ from, span }))
      expect(cluster.hasHistory()).toBe(true)
    })
  )

  it.live.each([1, Limits.keyBytesMax])(
    "a key wait for a key of %i bytes outlasts other writes, and ends without a value when its key is written",
    (length) =>
      Effect.gen(function* () {
        const { hasHistory, store, waiting } = yield* served(way)
        const key = Buffer.alloc(length, "k")
        const { revision } = yield* store.put(key, key)
        const wait = yield* waiting(behind(revision), Span.only(key))
        yield* store.put(Buffer.from("kk"), key)
        yield* store.get(key)
        expect(wait.pollUnsafe()).toBeUndefined()
        yield* store.put(key, key)
        expect(yield* Fiber.join(wait)).toEqual([])
        expect(hasHistory()).toBe(false)
      })
  )

  it.live("a key wait ends if its key was deleted, or created again, before the wait began", () =>
    Effect.gen(function* () {
      const { store, waiting } = yield* served(way)
      const { revision } = yield* store.put(key, key)
      yield* store.delete(key)
      expect(yield* Fiber.join(yield* waiting(behind(revision)))).toEqual([])
      yield* store.put(key, key)
      expect(yield* Fiber.join(yield* waiting(behind(revision)))).toEqual([])
    })
  )

  it.live("a key wait for several keys is served as an ordinary watch", () =>
    Effect.gen(function* () {
      const { store, waiting } = yield* served(way)
      const wait = yield* waiting(behind(0), Span.all)
      yield* store.put(key, key)
      expect(yield* Fiber.join(wait)).toMatchObject([{ changes: [{ _tag: "Put" }] }])
    })
  )
})

it.live("a key wait counts against the node's limit on watches", () =>
  Effect.gen(function* () {
    const settings = { clientRequestsMax: 4 }
    const { address } = yield* servedNodeAt({ settings })
    const open = Effect.fnUntraced(function* (isKeyWait: boolean) {
      const client = yield* Layer.build(SealogClient.layer({ endpoints: [address], deadline: 0 }))
      const { changes } = Context.get(client, Watch)
      yield* yield* Stream.toPull(changes({ span: Span.only(key), marks: true, isKeyWait }))
    })
    const refusal = yield* Effect.flip(Effect.replicateEffect(open(true), 5))
    expect(refusal.message).toContain("its limit of 4 running watches")
    expect((yield* Effect.flip(open(false))).message).toBe(refusal.message)
  })
)

it.live("a wake-up ends no span with an error, in the node or in the client", () => {
  const spans: Array<Tracer.Span> = []
  const tracer = Tracer.make({
    span: (options) => spans[spans.push(new Tracer.NativeSpan(options)) - 1]!
  })
  return Effect.gen(function* () {
    yield* contend(yield* served("remote"), lock)
    const exitsOf = (suffix: string) =>
      spans.flatMap(({ name, status }) =>
        name.endsWith(suffix) && status._tag === "Ended" ? [status.exit] : []
      )
    expect(exitsOf("Watch")).toEqual([Exit.void])
    expect(exitsOf("").filter(Exit.hasFails)).toEqual([])
  }).pipe(Effect.withTracer(tracer))
})

it.effect("a key wait for a damaged row neither fails nor ends at once", () =>
  Effect.gen(function* () {
    const disk = new MemoryDisk()
    const node = yield* Layer.build(memoryNode({ disk }))
    yield* Effect.provideContext(ready, node)
    const store = Context.get(node, KvStore)
    yield* store.put(key, key)
    const { revision } = yield* store.put(Buffer.from("other"), key)
    flipInValue(disk, key, { at: 1 })
    const { changes } = Context.get(node, Watch)
    const wait = yield* start(
      Stream.runDrain(changes({ span: Span.only(key), from: revision, isKeyWait: true }))
    )
    yield* settled
    expect(wait.pollUnsafe()).toBeUndefined()
    yield* TestClock.adjust("1 second")
    yield* Fiber.join(wait)
  })
)
