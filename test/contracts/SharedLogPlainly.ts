/** Tests the entries and records of a `SharedLog` when nothing fails. */
import { assert } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Stream from "effect/Stream"
import {
  answered,
  at,
  begin,
  type Cases,
  entryOf,
  everything,
  plain,
  plainRecords,
  start
} from "./SharedLogWriter.ts"

export const plainly: Cases = {
  "begins empty": (database) =>
    Effect.gen(function* () {
      const log = yield* database.open("new")
      const none = { lead: { term: 0, leader: "" }, last: start, trimmed: start }
      assert.deepStrictEqual(yield* log.head, none as never)
      assert.deepStrictEqual(yield* log.read({ after: start, bytesMax: 1 }), {
        head: none as never,
        entries: []
      })
      assert.strictEqual((yield* log.records).size, 0)
      assert.isUndefined(yield* log.snapshot)
    }),

  "returns the appended entries byte for byte": (database) =>
    Effect.gen(function* () {
      const one = yield* begin(database, "one")
      const every = Uint8Array.from({ length: 256 }, (_, byte) => byte)
      const large = new Uint8Array(300_000).fill(7)
      const written = ["", every, large, "x"].map((data, nth) => entryOf(1, nth + 1, data))
      yield* one.send({ ...one.next({}), entries: written.slice(0, 3) })
      yield* one.send({ ...one.next({}), entries: written.slice(3) })
      const { entries, head } = yield* one.log.read({ after: start, bytesMax: 1 << 24 })
      assert.deepStrictEqual(head.last, at(1, 4))
      assert.deepStrictEqual(head.lead, one.lead)
      const bytes = (list: typeof entries) =>
        list.map(({ data, ...entry }) => ({ ...entry, data: Buffer.from(data).toString("hex") }))
      assert.deepStrictEqual(bytes(entries), bytes(written))
    }),

  "outlines its entries in pages, and refuses a position that it does not have": (database) =>
    Effect.gen(function* () {
      const one = yield* begin(database, "one")
      const outline = one.log.outline
      const texts = Array.from({ length: 1_002 }, (_, nth) =>
        "x".repeat(nth === 5 ? 300_000 : nth % 7)
      )
      yield* one.append(...texts)
      const pages = yield* Effect.forEach([start, at(1, 1_000), one.last], (after) =>
        outline(after)
      )
      assert.deepStrictEqual(
        pages.flatMap(({ entries }) => entries),
        texts.map(({ length }, nth) => ({ ...at(1, nth + 1), bytes: length }))
      )
      for (const { head } of pages) assert.deepStrictEqual(head, yield* one.log.head)
      assert.strictEqual((yield* Effect.flip(outline(at(2, 7))))._tag, "SharedLogRolledBack")
    }),

  "returns pages of a bounded size, with at least one entry": (database) =>
    Effect.gen(function* () {
      const one = yield* begin(database, "one")
      const texts = Array.from({ length: 2_500 }, (_, nth) => `${nth}`.padStart(76, " "))
      yield* one.append(...texts)
      const sizes: Array<number> = []
      const readTexts: Array<string> = []
      let after = start
      for (;;) {
        const { entries } = yield* one.log.read({ after, bytesMax: 100 * 999 })
        const last = entries.at(-1)
        if (last === undefined) break
        sizes.push(entries.length)
        readTexts.push(...entries.map(({ data }) => Buffer.from(data).toString()))
        after = at(last.term, last.index)
      }
      assert.deepStrictEqual(readTexts, texts)
      assert.deepStrictEqual(sizes, [999, 999, 502])
      const least = yield* one.log.read({ after: at(1, 7), bytesMax: 1 })
      assert.deepStrictEqual(
        least.entries.map(({ index }) => Number(index)),
        [8]
      )
    }),

  "keeps the latest value of each named record, whether it was appended with or without entries": (
    database
  ) =>
    Effect.gen(function* () {
      const one = yield* begin(database, "one")
      yield* one.write({ texts: ["a"], records: { hardState: "1", local: "x" } })
      yield* one.write({ records: { hardState: "2" } })
      yield* one.write({ records: { other: "" } })
      yield* one.append("b")
      const reader = yield* database.open("log")
      const expected = { hardState: "2", local: "x", other: "" }
      assert.deepStrictEqual(plainRecords(yield* reader.records), expected)
      assert.deepStrictEqual(yield* everything(reader), ["1.1 noop a", "1.2 membership b"])
    }),

  "keeps the entries, records and leaders of differently named logs in one database separate": (
    database
  ) =>
    Effect.gen(function* () {
      const names = ["tenant/1", "tenant/10", "Tenant/1", "ü'\"; --"]
      for (const name of names) {
        const writer = yield* begin(database, `leader of ${name}`, name)
        yield* writer.write({ texts: [name], records: { name } })
      }
      for (const name of names) {
        const log = yield* database.open(name)
        assert.deepStrictEqual(yield* everything(log), [`1.1 noop ${name}`])
        assert.deepStrictEqual(plainRecords(yield* log.records), { name })
        assert.strictEqual((yield* log.head).lead.leader, `leader of ${name}`)
      }
    }),

  "lets a reader follow from any position, also across an outage": (database) =>
    Effect.gen(function* () {
      const one = yield* begin(database, "one")
      yield* one.append("a", "b")
      const reader = yield* database.open("log")
      const following = yield* reader.follow(at(1, 1)).pipe(
        Stream.flatMap((entries) => Stream.fromIterable(entries)),
        Stream.take(4),
        Stream.runCollect,
        Effect.forkChild
      )
      yield* one.append("c")
      const answerAgain = yield* database.fallSilent
      const appending = yield* Effect.forkChild(Effect.exit(one.send(one.next({ texts: ["d"] }))))
      const exit = yield* Fiber.join(appending)
      assert.isTrue(Exit.isFailure(exit), "nothing is answered")
      yield* answerAgain
      yield* one.append("d", "e")
      const lines = plain(yield* Fiber.join(following))
      assert.deepStrictEqual(
        lines.map((entry) => entry.at(-1)),
        ["b", "c", "d", "e"]
      )
    }),

  "treats an invalid append as a defect, and stores nothing": (database) =>
    Effect.gen(function* () {
      const one = yield* begin(database, "one")
      yield* one.append("a")
      const good = one.next({ texts: ["b"] })
      const bad = [
        { ...good, commit: 0 },
        { ...good, entries: [entryOf(1, 3, "a gap")] },
        { ...good, entries: [entryOf(2, 2, "of a later leader")] },
        { ...good, entries: [entryOf(0, 2, "of an earlier term")] },
        { ...good, records: new Map([["a,b", Buffer.from("")]]) },
        { ...good, records: new Map([["large", Buffer.alloc(17 << 20)]]) }
      ]
      for (const append of bad) {
        const exit = yield* Effect.exit(one.log.append(append))
        const isDefect =
          Exit.isFailure(exit) && exit.cause.reasons.some(({ _tag }) => _tag === "Die")
        assert.isTrue(isDefect, JSON.stringify(append.entries))
      }
      yield* answered(one.send(good))
      assert.deepStrictEqual(yield* everything(one.log), ["1.1 noop a", "1.2 membership b"])
    })
}
