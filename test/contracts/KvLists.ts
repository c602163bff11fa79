/** Compares random lists, page by page and in both directions, with a sorted map (SPEC §7). */
import { expect } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type { Source } from "../../src/layers/base/calls/RangeOrder.ts"
import * as Kv from "../../src/layers/library/values/Kv.ts"
import { KvOperation } from "../../src/layers/library/values/KvParts.ts"
import { KvStore, type TxnOptions } from "../../src/services/store/KvStore.ts"
import { type SeededNumbers, seededNumbers } from "../support/SeededNumbers.ts"

const seed = Number(process.env.CONTRACT_SEED ?? 1)

interface Store extends Source<unknown> {
  readonly txn: (options: TxnOptions) => Effect.Effect<{ readonly revision: number }, unknown>
}

export interface Model {
  readonly values: Map<string, string>
  readonly numbers: SeededNumbers
  revision: number
}

/** Few parts make many keys prefixes of each other. The long part spreads the keys over many pages. */
const parts = ["\0", "a", "b", "é", "z".repeat(100)]
const drawKey = ({ below }: SeededNumbers, partsMax = 6): string =>
  Array.from({ length: 1 + below(partsMax) }, () => parts[below(parts.length)]).join("")

const write = Effect.fnUntraced(function* (
  store: Store,
  model: Model,
  keys: ReadonlyArray<string>
) {
  const onSuccess = [...new Set(keys)].map((key) => {
    if (model.numbers.below(3) === 0 && model.values.delete(key)) return KvOperation.delete(key)
    model.values.set(key, `${model.revision}`)
    return KvOperation.put(key, `${model.revision}`)
  })
  model.revision = (yield* store.txn({ compares: [], onSuccess, onFailure: [] })).revision
})

/** Writes to an empty store until it has at least this many keys. */
export const fill = Effect.fnUntraced(function* (store: Store, keyCount: number) {
  const model: Model = { values: new Map(), numbers: seededNumbers(seed), revision: 0 }
  while (model.values.size < keyCount)
    yield* write(
      store,
      model,
      Array.from({ length: 128 }, () => drawKey(model.numbers))
    )
  return model
})

/** Reads lists to their end. After each page, it writes near the page's last key and elsewhere. */
export const check = Effect.fnUntraced(function* (store: Store, model: Model, listCount: number) {
  const { numbers, values } = model
  for (let at = 0; at < listCount; at++) {
    // The bits of `at` choose the direction and the bounds.
    const reverse = (at & 1) === 1
    const prefix = at & 2 ? drawKey(numbers, 1) : ""
    const from = at & 4 ? prefix + drawKey(numbers, 3) : ""
    const until = at & 8 ? prefix + drawKey(numbers, 3) : ""
    let last: string | undefined
    let after: string | undefined
    do {
      const rest = [...values.keys()]
        .filter((key) => key.startsWith(prefix) && key >= from && (until === "" || key < until))
        .filter((key) => last === undefined || (reverse ? key < last : key > last))
        .sort()
      if (reverse) rest.reverse()
      const limit = 1 + numbers.below(rest.length + 2)
      const read = Kv.page({ prefix, from, until, limit, reverse, after })
      const page = yield* Effect.provideService(read, KvStore, store as KvStore["Service"])
      expect(
        [page.entries.map(({ key, value }) => [key, value]), page.revision, "next" in page],
        `CONTRACT_SEED=${seed}, list ${at}`
      ).toEqual([
        rest.slice(0, limit).map((key) => [key, values.get(key)]),
        model.revision,
        rest.length > limit
      ])
      after = page.next
      last = rest[limit - 1]
      yield* write(store, model, [...rest.slice(limit - 1, limit + 2), drawKey(numbers)])
    } while (after !== undefined)
  }
})
