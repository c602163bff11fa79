import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as StalePages from "../../../../src/layers/command/kv/StalePages.ts"
import * as Kv from "../../../../src/layers/library/values/Kv.ts"
import { KvSpan } from "../../../../src/layers/library/values/KvParts.ts"
import * as KvExport from "../../../../src/layers/procedures/KvExport.ts"
import { KvStore, type RangeOptions } from "../../../../src/services/store/KvStore.ts"
import { day, pass, setUp } from "./ClockedCluster.ts"

const fill = Effect.all([Kv.put("a", "v"), Kv.put("token", "v", { ttl: 5_000 }), Kv.put("z", "v")])
const refusal = { _tag: "LeaderNotReady", expiry: "sweep" }

/** Exports one key a page. */
const exportStale = Effect.fnUntraced(function* (skipsDamaged: boolean) {
  const store = yield* KvStore
  const range = (options: RangeOptions) => store.range({ ...options, limit: 1 })
  const pages = StalePages.make({ range, call: (_, payload) => range(payload) })
  const lines: Array<string> = []
  const summary = yield* KvExport.toWriter({ ...pages, skipsDamaged }, "", (text) =>
    Effect.sync(() => void lines.push(text))
  )
  return { ...summary, deadlineCount: lines.filter((line) => line.includes("expiresAt")).length }
})

it.effect("without a leader, a stale export lists an expired key, and other ranges fail", () =>
  Effect.gen(function* () {
    const { crash, followers, leader, on } = yield* setUp()
    yield* on(leader, fill)
    for (const name of followers) yield* crash(name)
    yield* pass(8_000)
    for (const skipsDamaged of [false, true]) {
      expect(yield* on(leader, exportStale(skipsDamaged))).toMatchObject({
        count: 3,
        deadlineCount: 1,
        warning: expect.stringContaining("expired keys")
      })
    }
    for (const options of [{ withExpiry: true, viewId: "view" }, { acceptsOverdue: true }]) {
      const read = KvStore.use(({ range }) =>
        range({ span: KvSpan.all, limit: 9, stale: true, ...options })
      )
      expect(yield* on(leader, Effect.flip(read))).toMatchObject(refusal)
    }
  })
)

it.effect("with a leader, a stale export lists no expired key, even if it must fail instead", () =>
  Effect.gen(function* () {
    const { followers, leader, offsets, on } = yield* setUp()
    yield* on(leader, fill)
    Object.assign(offsets, { [leader]: day, [followers[0]]: 2 * day })
    expect(yield* on(followers[0], Effect.flip(exportStale(false)))).toMatchObject(refusal)
    offsets[followers[0]] = day
    yield* pass(12_000)
    const summary = yield* on(followers[0], exportStale(false))
    expect([summary.count, summary.warning]).toEqual([2, undefined])
  })
)
