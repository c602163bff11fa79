/** After `restoreKeys`, each request of an Effect cluster is either pending or answered again. */
import { expect, it } from "@effect/vitest"
import * as ClusterWorkflowEngine from "effect/cluster/ClusterWorkflowEngine"
import * as RunnerHealth from "effect/cluster/RunnerHealth"
import * as RunnerStorage from "effect/cluster/RunnerStorage"
import * as Runners from "effect/cluster/Runners"
import * as Sharding from "effect/cluster/Sharding"
import * as ShardingConfig from "effect/cluster/ShardingConfig"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import * as Schedule from "effect/Schedule"
import * as Schema from "effect/Schema"
import { DurableDeferred, Workflow } from "effect/workflow"
import { KvStore } from "../../../../src/index.ts"
import * as EncodedStorage from "../../../../src/layers/library/effect-cluster/EncodedStorage.ts"
import * as SealogMessageStorage from "../../../../src/layers/library/effect-cluster/SealogMessageStorage.ts"
import {
  chunk,
  exit,
  flake,
  fullAddress,
  given,
  idAt,
  now,
  request,
  save
} from "../../../contracts/MessageStorage.ts"
import { backedUpStore, type Store, textOf } from "../../../support/BackedUpStore.ts"

const setUp = Effect.gen(function* () {
  const node = yield* backedUpStore()
  const storageOn = (store: Store = node.store) =>
    Effect.provideService(EncodedStorage.make({}), KvStore, store)
  const storage = yield* storageOn()
  return {
    backUp: node.save,
    restore: (from: string, overwrite = false) =>
      Effect.map(node.restore({ from, keys: { all: true }, overwrite }), ({ outcome }) =>
        Result.getOrThrow(outcome)
      ),
    /** The kinds of the stored keys, such as `todo`. */
    kinds: Effect.map(node.page, ({ entries }) =>
      entries.map(({ key }) => textOf(key).split("/")[2])
    ),
    replies: storage.repliesFor([idAt(1)]),
    storage,
    storageOn,
    store: node.store
  }
})

const large = "x".repeat(1_100_000)

it.live.each([
  { overwrite: false, size: "small" },
  { overwrite: true, size: "small" },
  { overwrite: false, size: "large" }
])(
  "an answered request does not run again if its pending record comes back: %j",
  ({ overwrite, size }) =>
    Effect.gen(function* () {
      const { backUp, kinds, restore, storage } = yield* setUp
      for (const at of [1, 2, 3]) yield* save(storage, request(at))
      yield* storage.saveReply(chunk(5, 1, 0))
      const from = yield* backUp
      const answer = exit(7, 1, size === "large" ? large : "paid")
      for (const reply of [answer, exit(8, 2)]) yield* storage.saveReply(reply)
      expect(yield* restore(from, overwrite)).toMatchObject({ restored: 2 })
      expect(yield* storage.unprocessedMessagesById([flake(idAt(2))], now)).toEqual([])
      expect(yield* given(storage)).toEqual([3])
      expect((yield* kinds).filter((kind) => kind === "todo")).toHaveLength(1)
      expect((yield* storage.repliesFor([idAt(1)])).at(-1)?.id).toBe(answer.id)
    })
)

/** A request that was reset after the backup, as a workflow is when it resumes. */
const resumed = Effect.fnUntraced(function* (value = "suspended") {
  const world = yield* setUp
  yield* save(world.storage, request(1))
  for (const reply of [chunk(4, 1, 0), exit(5, 1, value)]) yield* world.storage.saveReply(reply)
  const from = yield* world.backUp
  yield* world.storage.clearReplies(flake(idAt(1)))
  return { ...world, from }
})

it.live.each(["small", "large"])("a reset request runs if its old %s answer comes back", (size) =>
  Effect.gen(function* () {
    const { from, kinds, restore, storage } = yield* resumed(size === "large" ? large : undefined)
    yield* restore(from)
    // The interrupt makes the pending record newer than the answer, but does not create it again.
    yield* save(storage, {
      _tag: "Interrupt",
      id: idAt(6),
      requestId: idAt(1),
      address: request(1).address
    })
    expect(yield* given(storage)).toEqual([1, "Interrupt!"])
    expect(yield* kinds).toEqual(["entity", "request", "todo"])
  })
)

it.live("a reset request that is running stores its answer although the old answer came back", () =>
  Effect.gen(function* () {
    const { from, kinds, replies, restore, storage } = yield* resumed()
    expect(yield* given(storage)).toEqual([1])
    yield* restore(from)
    yield* storage.saveReply(exit(7, 1))
    expect(yield* replies).toEqual([exit(7, 1)])
    expect(yield* kinds).toEqual(["done", "entity", "exit", "request"])
  })
)

it.live("a poll keeps an answer that another runner stores while the poll reads", () =>
  Effect.gen(function* () {
    const { replies, storage, storageOn, store } = yield* resumed()
    const answer = yield* Effect.cached(Effect.orDie(storage.saveReply(exit(7, 1))))
    const range: Store["range"] = (query) => Effect.tap(store.range(query), answer)
    expect(yield* given(yield* storageOn({ ...store, range }))).toEqual([])
    expect(yield* replies).toEqual([exit(7, 1)])
  })
)

it.live("a request runs once more if its answer was cleaned up before the restore", () =>
  Effect.gen(function* () {
    const { backUp, restore, storage, storageOn } = yield* setUp
    yield* save(storage, request(1))
    const from = yield* backUp
    yield* storage.saveReply(exit(7, 1))
    yield* storage.clearAddress(fullAddress("a"))
    yield* restore(from)
    expect(yield* given(storage)).toEqual([1])
    yield* storage.saveReply(exit(8, 1))
    expect(yield* given(yield* storageOn())).toEqual([])
  })
)

it.live(
  "delivering and answering a new request takes one range, one batch of reads and one write",
  () =>
    Effect.gen(function* () {
      const { storage, storageOn, store } = yield* setUp
      yield* save(storage, request(1))
      const calls: Array<string> = []
      const note = (call: string) => Effect.sync(() => calls.push(call))
      const counted = yield* storageOn({
        ...store,
        get: (...args) => Effect.andThen(note("get"), store.get(...args)),
        range: (query) => Effect.andThen(note("range"), store.range(query)),
        txn: (txn) =>
          Effect.andThen(note(txn.onSuccess.map(({ _tag }) => _tag).join()), store.txn(txn))
      })
      expect(yield* given(counted)).toEqual([1])
      yield* counted.saveReply(exit(7, 1))
      expect(calls).toEqual(["range", "Get,Get,Get", "Put,Put,Delete"])
    })
)

const Order = Workflow.make("Order", {
  payload: { id: Schema.String },
  success: Schema.String,
  idempotencyKey: ({ id }) => id
})
const approval = DurableDeferred.make("approval", { success: Schema.String })

/** A runner whose workflow waits for an approval, and then runs `afterApproval`. */
const runnerOf = (store: Store, afterApproval: Effect.Effect<unknown>) =>
  Order.toLayer(() => Effect.tap(DurableDeferred.await(approval), afterApproval)).pipe(
    Layer.provideMerge(ClusterWorkflowEngine.layer),
    Layer.provide(Sharding.layer),
    Layer.provide(Runners.layerNoop),
    Layer.provide([
      SealogMessageStorage.layer(),
      RunnerStorage.layerMemory,
      RunnerHealth.layerNoop
    ]),
    Layer.provide([
      ShardingConfig.layer({
        shardsPerGroup: 1,
        entityMessagePollInterval: 50,
        entityReplyPollInterval: 20,
        entityTerminationTimeout: 0
      }),
      Layer.succeed(KvStore, store)
    ])
  )

const resultWith = (executionId: string, tag: string) =>
  Effect.repeat(Effect.map(Order.poll(executionId), Option.getOrUndefined), {
    until: (result) => result?._tag === tag,
    schedule: Schedule.spaced(10)
  })

const suspendedOrder = Effect.gen(function* () {
  const executionId = yield* Order.execute({ id: "42" }, { discard: true })
  yield* resultWith(executionId, "Suspended")
  const token = DurableDeferred.tokenFromExecutionId(approval, { workflow: Order, executionId })
  return { approve: DurableDeferred.succeed(approval, { token, value: "approved" }), executionId }
})

it.live.each([false, true])(
  "a resumed workflow completes once, although a restore brings its suspension back: overwrite %s",
  (overwrite) =>
    Effect.gen(function* () {
      const { backUp, kinds, restore, store } = yield* setUp
      let from = ""
      let runCount = 0
      const afterApproval = Effect.suspend(() => {
        runCount += 1
        return Effect.map(restore(from, overwrite), ({ restored }) =>
          expect(restored).toBeGreaterThan(0)
        )
      })
      const result = yield* Effect.gen(function* () {
        const { approve, executionId } = yield* suspendedOrder
        from = yield* backUp
        yield* approve
        const result = yield* resultWith(executionId, "Complete")
        yield* Effect.repeat(kinds, {
          until: (all) => !all.includes("todo"),
          schedule: Schedule.spaced(10)
        })
        return result
      }).pipe(Effect.provide(runnerOf(store, afterApproval)))
      expect([result, runCount]).toMatchObject([{ exit: { value: "approved" } }, 1])
    })
)

it.live("a finished workflow that `overwrite` suspends again completes after `resume`", () =>
  Effect.gen(function* () {
    const { backUp, restore, store } = yield* setUp
    yield* Effect.gen(function* () {
      const { approve, executionId } = yield* suspendedOrder
      const from = yield* backUp
      yield* Effect.andThen(approve, resultWith(executionId, "Complete"))
      expect(yield* restore(from, true)).toMatchObject({ replaced: 1 })
      yield* Effect.andThen(resultWith(executionId, "Suspended"), Order.resume(executionId))
      expect(yield* resultWith(executionId, "Complete")).toMatchObject({
        exit: { value: "approved" }
      })
    }).pipe(Effect.provide(runnerOf(store, Effect.void)))
  })
)
