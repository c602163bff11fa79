/** Tests that no call on one log reads or changes another log of the same database. */
import { assert } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { moving } from "../../src/services/replication/SharedLog.ts"
import {
  at,
  begin,
  type Cases,
  everything,
  lead,
  plainRecords,
  type Writer
} from "./SharedLogWriter.ts"

const textOf = ({ log }: Writer) => `of ${log.name}`

const save = (writer: Writer, index: number, end: Stream.Stream<never, string> = Stream.empty) => {
  const piece = Buffer.alloc(1 << 18, textOf(writer))
  const bytes = Stream.concat(Stream.make(piece), end)
  return writer.log.saveSnapshot(writer.lead, { at: at(writer.lead.term, index), bytes })
}

/** The life of a log after its first `lead`, with every call that writes. */
export const life: ReadonlyArray<(writer: Writer) => Effect.Effect<unknown, unknown>> = [
  (writer) => {
    writer.last = at(1, 40)
    return writer.log.begin(writer.lead, writer.last)
  },
  (writer) =>
    writer.write({ texts: Array(3).fill(textOf(writer)), records: { own: textOf(writer) } }),
  (writer) => writer.write({ records: { [moving]: "" } }),
  (writer) => Effect.flip(writer.log.begin(writer.lead, at(1, 50))),
  (writer) => save(writer, 41),
  (writer) => Effect.flip(save(writer, 42, Stream.fail("leaves a piece behind"))),
  (writer) => save(writer, 43),
  (writer) => writer.log.trim(writer.lead, at(1, 42).index),
  (writer) => lead(writer.log, "next")
]

/** The results of every call that reads, without the log's own name. */
const contentOf = Effect.fnUntraced(function* (writer: Writer) {
  const { log } = writer
  const [head, snapshot] = [yield* log.head, yield* log.snapshot]
  const pieces = snapshot === undefined ? [] : yield* Stream.runCollect(snapshot.bytes)
  yield* log.confirm(head.lead, head.last)
  const content = {
    head,
    entries: yield* everything(log, head.trimmed),
    outline: yield* log.outline(head.trimmed),
    afterLast: yield* log.outline(head.last),
    records: plainRecords(yield* log.records),
    snapshot: [snapshot?.at, Buffer.concat(pieces).toString("utf8", 0, textOf(writer).length)],
    leftoverCount: yield* log.leftoverPieces?.count ?? Effect.void
  }
  return JSON.stringify(content).replaceAll(textOf(writer), "its own")
})

export const neighbours: Cases = {
  "neither reads nor changes another log that has the same leader, indexes and snapshots": (
    database
  ) =>
    Effect.gen(function* () {
      const first = yield* begin(database, "one", "log x")
      const expected = [yield* contentOf(first)]
      for (const step of life) expected.push(yield* Effect.andThen(step(first), contentOf(first)))
      // Each log stops one step later. So every call finds a twin that meets all its other conditions.
      const twins: Array<Writer> = []
      for (const count of expected.keys()) {
        const twin = yield* begin(database, "one", `log ${count}`)
        for (const step of life.slice(0, count)) yield* step(twin)
        twins.push(twin)
      }
      assert.deepStrictEqual(yield* Effect.forEach(twins, contentOf), expected)
      assert.strictEqual(yield* contentOf(first), expected.at(-1))
    }),

  "takes the term of an entry from its own log, if other logs have the same index": (database) =>
    Effect.gen(function* () {
      const writers = yield* Effect.forEach(["a", "b", "c"], (name, nth) =>
        Effect.flatMap(database.open(name), (log) => lead(log, "one", nth + 1))
      )
      for (const writer of writers) yield* writer.append("x")
      // The middle log's row is not the first in any order.
      const middle = writers[1]!
      yield* middle.log.confirm(middle.lead, at(2, 1))
      yield* save(middle, 1)
      yield* middle.log.trim(middle.lead, middle.last.index)
      assert.deepStrictEqual((yield* middle.log.head).trimmed, at(2, 1))
    })
}
