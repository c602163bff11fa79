/** What a scan of a long message list costs, and that it skips no message. */
import { assert, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as EncodedStorage from "../../../../src/layers/library/effect-cluster/EncodedStorage.ts"
import * as MessageRecords from "../../../../src/layers/library/effect-cluster/MessageRecords.ts"
import { MessageScan } from "../../../../src/layers/library/effect-cluster/MessageScan.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { given, now, request, save } from "../../../contracts/MessageStorage.ts"
import { servedNode } from "../../../support/ServedNode.ts"

describe("the scan for unprocessed messages", () => {
  const keys = MessageRecords.keysUnder("message/")
  const began = () => {
    const clock = { millis: 0 }
    return { clock, scan: new MessageScan(keys, () => clock.millis) }
  }
  const fromOf = (scan: MessageScan) =>
    scan.begin(now).spans.map((span) => (span._tag === "Between" ? span.from : undefined))

  it("reads the whole backlog every time while the backlog is short", () => {
    const { scan } = began()
    for (let round = 0; round < 3; round++) {
      assert.deepStrictEqual(fromOf(scan), [keys.allPending])
      scan.passed(100, undefined)
    }
  })

  it("reads only new messages for a while after it has read all of a long backlog", () => {
    const { clock, scan } = began()
    assert.isTrue(scan.begin(now).isPass)
    scan.passed(10_000, undefined)
    clock.millis = 999
    assert.isFalse(scan.begin(now).isPass)
    assert.notDeepInclude(fromOf(scan), keys.allPending)
    clock.millis = 1_000
    assert.deepStrictEqual(fromOf(scan), [keys.allPending])
    scan.passed(10_000, undefined)
    scan.restart()
    assert.deepStrictEqual(fromOf(scan), [keys.allPending])
  })

  it("reads the whole backlog again if `restart` is called while it is reading", () => {
    const { scan } = began()
    scan.begin(now)
    scan.restart()
    scan.passed(10_000, undefined)
    assert.deepStrictEqual(fromOf(scan), [keys.allPending])
  })

  it("continues at the next key if the previous scan stopped at its message limit, and then reads the new messages", () => {
    const { scan } = began()
    scan.begin(now)
    const next = keys.pending("77", null)
    scan.passed(1_024, next)
    const [first, ...recent] = fromOf(scan)
    assert.deepStrictEqual(first, next)
    assert.lengthOf(recent, 2)
  })

  it.live(
    "reads each stored message only a few times on average while a long backlog is delivered",
    () =>
      Effect.gen(function* () {
        const { node } = yield* servedNode
        const store = Context.get(node, KvStore)
        let rows = 0
        const range: typeof store.range = (options) =>
          Effect.tap(store.range(options), ({ entries }) =>
            Effect.sync(() => {
              rows += entries.length
            })
          )
        const storage = yield* Effect.provideService(
          EncodedStorage.make({ prefix: "cluster/" }),
          KvStore,
          { ...store, range }
        )
        const count = 4_000
        const all = Array.from({ length: count }, (_, at) => save(storage, request(at)))
        yield* Effect.all(all, { concurrency: 256, discard: true })
        const delivered = new Set<unknown>()
        // At this time, all messages are old.
        const scan = given(storage, [1], { limit: 250 }, now + 60_000)
        for (let messages = yield* scan; messages.length > 0; messages = yield* scan) {
          for (const one of messages) delivered.add(one)
        }
        assert.strictEqual(delivered.size, count)
        // A page holds more rows than the limit, so it is read again for the rest.
        assert.isBelow(rows, 6 * count)
      }).pipe(Effect.scoped)
  )
})
