/** SPEC §22: watching in process, with what stands in front of a node; and at its end. */
import { assert, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import * as Limits from "../../../src/domain/Limits.ts"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import { NodeStatus } from "../../../src/services/node/NodeStatus.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { describeWatch } from "../../contracts/Watch.ts"
import { servedNode } from "../../support/ServedNode.ts"

const servicesOf = (context: Context.Context<KvStore | Watch>) => ({
  watch: Context.get(context, Watch),
  store: Context.get(context, KvStore)
})

describeWatch(
  "Watch over a remote client",
  Effect.gen(function* () {
    const { address } = yield* servedNode
    return servicesOf(yield* Layer.build(SealogClient.layer({ endpoints: [address] })))
  })
)

it.live(
  "Watch.keep writes a log entry for an explicit history limit, even if the same limit is already set",
  () =>
    Effect.gen(function* () {
      const { node } = yield* servedNode
      const { watch } = servicesOf(node)
      const lastIndex = () => Context.get(node, NodeStatus).read().lastIndex
      const limit = { bytes: Limits.historyBytesMin }
      yield* watch.keep(limit)
      const before = lastIndex()
      yield* watch.keep({})
      assert.strictEqual(lastIndex(), before)
      yield* watch.keep(limit)
      assert.strictEqual(lastIndex(), before + 1)
    })
)

it.live("notifying 200 slow watchers of a change lets other fibers run in between", () =>
  Effect.gen(function* () {
    const { node } = yield* servedNode
    const { store, watch } = servicesOf(node)
    yield* watch.keep({})
    const key = Buffer.from("k")
    const span = { _tag: "Prefix", prefix: key } as const
    let begunCount = 0
    /** Each takes a millisecond of the thread. */
    const busy = Effect.sync(() => {
      const until = performance.now() + 1
      while (performance.now() < until);
    })
    const one = watch.changes({ span, marks: true }).pipe(
      Stream.tap(({ changes }) =>
        changes.length > 0
          ? busy
          : Effect.sync(() => {
              begunCount += 1
            })
      ),
      Stream.takeUntil(({ changes }) => changes.length > 0),
      Stream.runDrain
    )
    const all = yield* Effect.forEach(Array(200), () => Effect.forkChild(one))
    yield* Effect.repeat(Effect.yieldNow, { until: () => begunCount === all.length })
    yield* store.put(key, key)
    let turns = 0
    const turn = Effect.andThen(
      Effect.sync(() => {
        turns += 1
      }),
      Effect.yieldNow
    )
    yield* Effect.forkChild(Effect.forever(turn))
    yield* Effect.forEach(all, (fiber) => Fiber.join(fiber))
    assert.isAbove(turns, 5)
  }).pipe(Effect.scoped)
)
