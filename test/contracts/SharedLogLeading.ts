/** Tests the current and former leaders of a `SharedLog`, and writes or answers that are lost in transit. */
import { assert } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type { Term } from "../../src/domain/Ids.ts"
import {
  answered,
  begin,
  type Cases,
  type Database,
  everything,
  lead,
  plainRecords,
  start,
  type Writer
} from "./SharedLogWriter.ts"

/** Opens the log from `count` processes. */
const many = (database: Database, count: number) =>
  Effect.forEach(Array.from({ length: count }), () => database.open("log"))

const fencedBy = ({ lead: { leader, term } }: Writer) => ({
  _tag: "SharedLogFenced",
  log: "log",
  leader,
  term
})

const atOnce = (count: number): Cases[string] =>
  Effect.fnUntraced(function* (database: Database) {
    const logs = yield* many(database, count)
    const term = 7 as Term
    const results = yield* Effect.forEach(
      logs,
      (log, nth) => Effect.result(answered(log.lead({ term, leader: `process ${nth}` }))),
      { concurrency: "unbounded" }
    )
    const first = results.flatMap((each) => (each._tag === "Success" ? [each.success.lead] : []))
    assert.strictEqual(first.length, 1, "one leads")
    const refused = results.flatMap((each) =>
      each._tag === "Failure" ? [{ ...each.failure }] : []
    )
    for (const each of refused) {
      assert.containsSubset(each, { _tag: "SharedLogFenced", leader: first[0]!.leader, term })
    }
    assert.deepStrictEqual((yield* logs[0]!.head).lead, first[0])
  })

export const leading: Cases = {
  "lets a process take the lead with a higher term, and refuses a takeover with the same or a lower term":
    (database) =>
      Effect.gen(function* () {
        const one = yield* begin(database, "one")
        yield* one.append("a")
        const other = yield* begin(database, "other")
        assert.isAbove(other.lead.term, one.lead.term)
        yield* other.append("b")
        const late = yield* Effect.flip(one.log.lead(one.lead))
        assert.containsSubset(late, fencedBy(other))
        const same = yield* Effect.flip(one.log.lead({ ...other.lead, leader: "one" }))
        assert.containsSubset(same, fencedBy(other))
        assert.deepStrictEqual(yield* everything(one.log), ["1.1 noop a", "2.2 membership b"])
      }),

  "keeps the same leader and term if `lead` is repeated": (database) =>
    Effect.gen(function* () {
      const log = yield* database.open("log")
      yield* database.loseAnswer
      const one = yield* lead(log, "one")
      yield* one.append("a")
      yield* log.lead(one.lead)
      yield* one.append("b")
      assert.deepStrictEqual(yield* everything(log), ["1.1 noop a", "1.2 membership b"])
    }),

  "refuses the writes of a replaced leader, and stores none of them": (database) =>
    Effect.gen(function* () {
      const one = yield* begin(database, "one")
      yield* one.write({ texts: ["a"], records: { of: "one" } })
      const other = yield* begin(database, "other")
      const paused = one.next({ texts: ["b"], records: { of: "one, again" } })
      assert.containsSubset(yield* Effect.flip(one.send(paused)), fencedBy(other))
      const alone = one.next({ records: { of: "one, again" } })
      assert.containsSubset(yield* Effect.flip(one.send(alone)), fencedBy(other))
      yield* other.append("c")
      assert.containsSubset(yield* Effect.flip(one.send(paused)), fencedBy(other))
      assert.deepStrictEqual(yield* everything(one.log), ["1.1 noop a", "2.2 membership c"])
      assert.deepStrictEqual(plainRecords(yield* one.log.records), { of: "one" })
    }),

  "lets exactly one of two competing processes lead": atOnce(2),
  "lets exactly one of twenty competing processes lead": atOnce(20),

  "stores a retried append once, whether the write or its answer was lost": (database) =>
    Effect.gen(function* () {
      const one = yield* begin(database, "one")
      for (const [nth, lose] of [database.loseAnswer, database.loseWrite].entries()) {
        yield* lose
        yield* one.write({ texts: [`a${nth}`, `b${nth}`], records: { count: `${nth}` } })
        yield* lose
        yield* one.write({ records: { alone: `${nth}` } })
      }
      const lines = yield* everything(one.log)
      assert.deepStrictEqual(lines, [
        "1.1 noop a0",
        "1.2 membership b0",
        "1.3 registration a1",
        "1.4 normal b1"
      ])
      assert.deepStrictEqual(plainRecords(yield* one.log.records), { count: "1", alone: "1" })
    }),

  "ignores a repeated append that arrives after later appends": (database) =>
    Effect.gen(function* () {
      const one = yield* begin(database, "one")
      const withEntry = one.next({ texts: ["a"], records: { state: "1" } })
      yield* one.send(withEntry)
      const alone = one.next({ records: { state: "2" } })
      yield* one.send(alone)
      yield* one.write({ records: { state: "3" } })
      yield* one.log.append(alone)
      yield* one.log.append(withEntry)
      assert.deepStrictEqual(plainRecords(yield* one.log.records), { state: "3" })
      yield* one.append("b")
      yield* one.log.append(alone)
      assert.deepStrictEqual(yield* everything(one.log), ["1.1 noop a", "1.2 membership b"])
    }),

  "loses no acknowledged entry while twenty writers fence each other": (database) =>
    Effect.gen(function* () {
      const logs = yield* many(database, 20)
      const acknowledged: Array<string> = []
      yield* Effect.forEach(
        logs,
        (log, nth) =>
          Effect.gen(function* () {
            for (let opening = 0; opening < 3; opening++) {
              const writer = yield* lead(log, `${nth}.${opening}`)
              for (let count = 0; count < 5; count++) {
                const text = `${nth}.${opening}.${count}`
                yield* writer.append(text)
                acknowledged.push(text)
              }
            }
          }).pipe(Effect.catchTag("SharedLogFenced", () => Effect.void)),
        { concurrency: "unbounded" }
      )
      const last = yield* begin(database, "last")
      yield* last.append("end")
      const { entries } = yield* last.log.read({ after: start, bytesMax: 1 << 24 })
      assert.deepStrictEqual(
        entries.map(({ index }) => Number(index)),
        entries.map((_, nth) => nth + 1)
      )
      const texts = entries.map(({ data }) => Buffer.from(data).toString())
      assert.strictEqual(new Set(texts).size, texts.length, "each is there once")
      assert.includeMembers(texts, acknowledged)
      assert.isAbove(acknowledged.length, 0)
    })
}
