/** SPEC §2: a read of all pages ends beside a writer, and returns each key once. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { keyBytesMax } from "../../../../src/domain/Limits.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import { Kv, KvStore } from "../../../../src/index.ts"
import * as FinitePages from "../../../../src/layers/base/calls/FinitePages.ts"
import type { RangeOptions } from "../../../../src/services/store/KvStore.ts"
import { quietNode } from "../../../support/QuietNode.ts"

const oldKeys = ["a/1", "a/2", "a/3", "z/1", "z/2", "z/3"]

/** After each page, the writer adds three keys of the greatest length in the direction of the read. */
const chased = Effect.fnUntraced(function* (reverse: boolean, keyCountMax = 30) {
  const store = yield* KvStore
  for (const key of oldKeys) yield* Kv.put(key, "old")
  const requests: Array<RangeOptions> = []
  let count = 0
  const write = Effect.suspend(() => {
    const key = `m/${reverse ? 999 - count++ : 100 + count++}`.padEnd(keyBytesMax, ".")
    return count > keyCountMax ? Effect.void : store.put(Buffer.from(key), Buffer.of())
  })
  const range = (request: RangeOptions) => {
    requests.push(request)
    return Effect.tap(store.range(request), Effect.replicateEffect(write, 3))
  }
  return { requests, pages: FinitePages.of(range, { span: Span.all, limit: 2, reverse }) }
})

it.effect.each([false, true])(
  "a read that chases a writer ends, and returns every old key once and in order; reversed: %s",
  (reverse) =>
    Effect.gen(function* () {
      const pages = yield* Stream.runCollect((yield* chased(reverse)).pages)
      const keys = pages.flatMap(({ entries }) => entries.map(({ key }) => `${Buffer.from(key)}`))
      const ascending = reverse ? keys.toReversed() : keys
      expect(ascending).toEqual([...new Set(keys)].toSorted())
      expect(ascending.filter((key) => !key.startsWith("m/"))).toEqual(oldKeys)
      expect(keys.length).toBeLessThan(20)
    }).pipe(Effect.provide(quietNode()))
)

it.effect("a read that meets few new keys asks for no view", () =>
  Effect.gen(function* () {
    const { pages, requests } = yield* chased(false, 1)
    yield* Stream.runDrain(pages)
    expect(requests.map(({ viewId }) => viewId)).toEqual([
      undefined,
      undefined,
      undefined,
      undefined
    ])
  }).pipe(Effect.provide(quietNode()))
)

it.effect("a read that stops early releases its view", () =>
  Effect.gen(function* () {
    const { pages, requests } = yield* chased(false)
    yield* Stream.runDrain(Stream.takeUntil(pages, () => requests.at(-1)!.viewId !== undefined))
    expect(requests.at(-1)).toMatchObject({ span: Span.empty, viewId: requests.at(-2)!.viewId })
  }).pipe(Effect.provide(quietNode()))
)
