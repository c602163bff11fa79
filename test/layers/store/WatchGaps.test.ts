/** SPEC §22: if the history goes off under a watcher, the watcher never misses a change in silence. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Queue from "effect/Queue"
import * as Stream from "effect/Stream"
import * as Limits from "../../../src/domain/Limits.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import * as LocksLive from "../../../src/layers/library/locks/LocksLive.ts"
import * as NodeFront from "../../../src/layers/server/forwarding/NodeFront.ts"
import { Elections } from "../../../src/services/library/Elections.ts"
import { Coordinator } from "../../../src/services/store/Coordinator.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { settled } from "../../support/Fibers.ts"
import { elected, inTime, until } from "../../support/FrontedCluster.ts"
import { servedNode } from "../../support/ServedNode.ts"

const key = Buffer.from("k")
const span = Span.only(key)

const served = Effect.fnUntraced(function* (way: "embedded" | "remote") {
  const { address, node } = yield* servedNode
  const services =
    way === "remote"
      ? yield* Layer.build(SealogClient.layer({ endpoints: [address] }))
      : yield* Effect.provideContext(Layer.build(Layer.fresh(NodeFront.layer)), node)
  const { changes, keep } = Context.get(services, Watch)
  const { keepHistory } = Context.get(node, Coordinator)
  const starts = yield* Queue.bounded<void>(100)
  /** Reports each watch that has started. */
  const watch = Watch.of({
    keep,
    changes: (options) =>
      changes({ ...options, marks: true }).pipe(
        Stream.mapEffect((set, at) =>
          Effect.as(at === 0 ? Queue.offer(starts, undefined) : Effect.void, set)
        ),
        Stream.filter((set) => options.marks === true || set.changes.length > 0)
      )
  })
  yield* keep({})
  const started = Effect.andThen(Queue.take(starts), settled)
  return {
    started,
    off: keepHistory(0),
    on: keepHistory(Limits.historyBytesDefault),
    put: Context.get(node, KvStore).put(key, key),
    /** The elections of one more program. */
    elections: Layer.build(Layer.fresh(LocksLive.elections())).pipe(
      Effect.map((context) => Context.get(context, Elections)),
      Effect.provideContext(Context.add(services, Watch, watch))
    ),
    /** Starts a watch, and returns an effect that waits for its first change. */
    watching: Effect.gen(function* () {
      const fiber = yield* Effect.forkScoped(
        Stream.runCollect(Stream.take(watch.changes({ span }), 1))
      )
      yield* started
      return Fiber.join(fiber)
    })
  }
})

describe.for(["embedded", "remote"] as const)("when the history goes off, %s", (way) => {
  it.live("a watch fails with Compacted at the first change that is not recorded", () =>
    Effect.gen(function* () {
      const { off, put, watching } = yield* served(way)
      const first = yield* watching
      yield* off
      const { revision } = yield* put
      expect(yield* Effect.flip(first)).toMatchObject({ _tag: "Compacted", from: revision })
    })
  )

  it.live(
    "a watch fails with Compacted even if the history is on again before the watcher reads",
    () =>
      Effect.gen(function* () {
        const { off, on, put, watching } = yield* served(way)
        const first = yield* watching
        yield* Effect.all([off, put, on, put], { concurrency: "unbounded" })
        expect(yield* Effect.flip(first)).toMatchObject({ _tag: "Compacted", from: 1, oldest: 2 })
      })
  )

  it.live("a watch continues if no key changed before the history is on again", () =>
    Effect.gen(function* () {
      const { off, on, put, watching } = yield* served(way)
      const first = yield* watching
      yield* Effect.andThen(off, on)
      const { revision } = yield* put
      expect(yield* first).toMatchObject([{ revision }])
    })
  )

  it.live("a waiter gets the freed lock, and an observer learns of the new leader", () =>
    Effect.gen(function* () {
      const { elections, off, started } = yield* served(way)
      const [holder, waiter, observer] = [yield* elections, yield* elections, yield* elections]
      const [isLeading, resign] = [yield* Deferred.make<void>(), yield* Deferred.make<void>()]
      const lead = () =>
        Effect.andThen(Deferred.succeed(isLeading, undefined), Deferred.await(resign))
      yield* Effect.forkScoped(holder.campaign("boss", "first", lead))
      yield* Deferred.await(isLeading)
      yield* Effect.forkScoped(waiter.campaign("boss", "second", () => Effect.never))
      yield* started
      const leaders = yield* Stream.toPull(observer.leaders("boss"))
      expect(yield* leaders).toMatchObject([{ value: "first" }])
      yield* off
      yield* Deferred.succeed(resign, undefined)
      expect(yield* leaders).toMatchObject([{ value: "second" }])
    })
  )

  it.live("a waiter gets the lock, although no other watch turns the history on again", () =>
    Effect.gen(function* () {
      const { elections, off, started } = yield* served(way)
      const [holder, waiter] = [yield* elections, yield* elections]
      const scope = yield* Effect.scope
      const waiting = yield* holder.campaign("boss", "first", () =>
        waiter
          .campaign("boss", "second", () => waiter.leader("boss"))
          .pipe(Effect.forkIn(scope), Effect.tap(started), Effect.tap(off))
      )
      expect(yield* Fiber.join(waiting)).toMatchObject({ value: "second" })
    })
  )
})

describe.for([
  ["its log", {}],
  ["a snapshot", { compactionEntries: 4, compactionTailEntries: 0 }]
] as const)("a follower that catches up through %s after a partition", ([, compaction]) => {
  it.effect("ends its watch with Compacted, if the history was off meanwhile", () =>
    Effect.gen(function* () {
      const settings = { historyIdleMillis: 2_400, sessionScanMillis: 100, ...compaction }
      const { at, cluster, followers, leader, members } = yield* elected({ settings })
      const [follower] = followers
      const put = inTime(
        at(
          leader,
          KvStore.use((store) => store.put(key, key))
        )
      )
      const pull = yield* Stream.toPull((yield* at(follower, Watch)).changes({ span, marks: true }))
      yield* inTime(pull)
      const next = yield* Effect.forkScoped(Effect.flip(pull))
      const id = cluster.memberId(follower)
      members.isCut = (from, to) => from === id || to === id
      cluster.network.fate = ({ from, to }) => (members.isCut(from, to) ? [] : [0])
      yield* until(() => cluster.applier(leader).history?.bytesMax === 0)
      yield* put
      yield* inTime(
        at(
          leader,
          Watch.use(({ keep }) => keep({}))
        )
      )
      yield* Effect.replicateEffect(put, 10)
      members.isCut = () => false
      expect(yield* inTime(Fiber.join(next))).toMatchObject({ _tag: "Compacted", from: 1 })
    })
  )
})
