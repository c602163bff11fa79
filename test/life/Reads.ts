/** Compares what the public calls return with the model. */

import assert from "node:assert/strict"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import type { Revision } from "../../src/domain/Ids.ts"
import * as Span from "../../src/domain/store/kv/Span.ts"
import type { ChangeSet } from "../../src/domain/store/watch/Change.ts"
import { Kv, KvSpan, KvStore, NodeStatus, Watch } from "../../src/index.ts"
import * as Awkward from "../support/AwkwardData.ts"
import type { SeededNumbers } from "../support/SeededNumbers.ts"
import { labelOf, lineOf, type Model } from "./Model.ts"

export interface World {
  readonly model: Model
  readonly numbers: SeededNumbers
  readonly startMillis: number
}

const everything: Awkward.DrawnSpan = { span: KvSpan.all, has: () => true }

const boundsOf = ({ span: { _tag, ...bounds } }: Awkward.DrawnSpan): Kv.Bounds => bounds

const compareSpan = Effect.fnUntraced(function* (
  { model, numbers }: World,
  drawn: Awkward.DrawnSpan
) {
  const store = yield* KvStore
  const expected = model.keys.filter(drawn.has).map((key) => lineOf(key, model.contents.get(key)))
  for (const reverse of Awkward.inOrder(numbers, [false, true])) {
    const lines: Array<string> = []
    let continuation: Uint8Array | undefined
    do {
      const limit = Awkward.pick(numbers, [1, 2, 1 + numbers.below(200), 10_000])
      const page = yield* store.range({
        span: drawn.span,
        limit,
        continuation,
        reverse,
        withExpiry: true
      })
      lines.push(...page.entries.map((entry) => lineOf(entry.key, entry)))
      continuation = page.continuation
    } while (continuation !== undefined && lines.length <= expected.length)
    assert.deepEqual(
      { reverse, lines },
      { reverse, lines: reverse ? expected.toReversed() : expected }
    )
  }
  assert.equal(yield* Kv.count(boundsOf(drawn)), expected.length)
})

/** Compares some gets, and the pages and counts of some spans and of the whole store. */
export const compare = Effect.fnUntraced(function* (world: World) {
  const [store, { model, numbers }] = [yield* KvStore, world]
  const { keys } = model
  // A read notes the runs of deleted keys that it passes, so the second read takes another way.
  for (const reverse of [true, false, true, false]) {
    const page = yield* store.range({ span: KvSpan.all, limit: 1_000, reverse, keysOnly: true })
    const expected = (reverse ? keys.toReversed() : keys).slice(
      0,
      page.continuation && page.entries.length
    )
    assert.deepEqual(
      page.entries.map(({ key }) => labelOf(key)),
      expected.map(labelOf)
    )
  }
  for (let count = 0; count < 8; count++) {
    const key = Awkward.near(numbers, keys)
    const found = yield* store.get(Awkward.bytesOf(key), { withExpiry: true })
    assert.equal(lineOf(key, found), lineOf(key, model.contents.get(key)))
  }
  for (const span of [Awkward.span(numbers, keys), everything]) yield* compareSpan(world, span)
})

const linesOf = ({ changes, revision }: ChangeSet): Array<string> =>
  changes.map((each) => `${revision} ${lineOf(each.key, each._tag === "Put" ? each : undefined)}`)

/** Compares a watch, and the list of past changes, from this revision on. */
export const compareChanges = Effect.fnUntraced(function* (
  { model, numbers }: World,
  from: Revision
) {
  const changes = model.changes.filter(({ revision }) => revision >= from)
  const candidate = Awkward.span(
    numbers,
    changes.map(({ key }) => key)
  )
  // A watch takes the span below 0x00 for the empty key, and refuses it.
  const drawn = Span.soleKeyOf(candidate.span)?.length === 0 ? everything : candidate
  const expected = changes
    .filter(({ key }) => drawn.has(key))
    .map(({ line, revision }) => `${revision} ${line}`)
  const past = yield* Stream.runCollect(Kv.pastChanges({ ...boundsOf(drawn), revision: from }))
  assert.deepEqual(past.flatMap(linesOf), expected)
  const watch = (yield* Watch).changes({ span: drawn.span, from })
  const lines = watch.pipe(
    Stream.map(linesOf),
    Stream.flattenIterable,
    Stream.take(expected.length)
  )
  assert.deepEqual(yield* Stream.runCollect(lines), expected)
})

/**
 * The store's pages may take this multiple of its data. The branches of the name tree can hold a long name
 * twice more, and LMDB's pages can be half empty.
 */
const sizeFactorMax = 6
/** Each table has a page of its own. */
const emptyBytesMax = 256 * 1024

/** Call this after a flush. Returns the share of the allowed size that the store takes. */
export const checkSize = Effect.fnUntraced(function* ({ model: { bytes } }: World) {
  const { dataBytes } = yield* NodeStatus.status
  const share = dataBytes! / (sizeFactorMax * bytes + emptyBytesMax)
  assert.ok(share <= 1, `the store takes ${dataBytes} bytes for ${bytes} bytes of data`)
  return share
})
