/** Tests a `SharedLog` whose database loses its last commits. Every process that has seen them must stop. */
import { assert } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { at, begin, type Cases, type Database, everything, type start } from "./SharedLogWriter.ts"

const lostAfter = (term: number, index: number) => ({
  _tag: "SharedLogRolledBack",
  log: "log",
  seen: at(term, index)
})

/** Process `one` writes a and b, then the database loses b. */
const withoutB = Effect.fnUntraced(function* (database: Database) {
  const one = yield* begin(database, "one")
  yield* one.append("a")
  const back = yield* database.moment
  yield* one.append("b")
  yield* back
  return one
})

export const returning: Cases = {
  "fails the leader's next append if the database has lost an entry": (database) =>
    Effect.gen(function* () {
      const one = yield* withoutB(database)
      const expectedError = { ...lostAfter(1, 2), last: at(1, 1) }
      for (const next of [one.next({ texts: ["c"] }), one.next({ records: { of: "one" } })]) {
        assert.containsSubset(yield* Effect.flip(one.send(next)), expectedError)
      }
      assert.deepStrictEqual(yield* everything(one.log), ["1.1 noop a"])
      assert.strictEqual((yield* one.log.records).size, 0)
    }),

  "fails the leader's next append if the database has lost only a record": (database) =>
    Effect.gen(function* () {
      const one = yield* begin(database, "one")
      yield* one.write({ texts: ["a"], records: { state: "1", vote: "1" } })
      const back = yield* database.moment
      yield* one.write({ records: { vote: "2" } })
      yield* back
      const next = one.next({ texts: ["b"], records: { state: "2" } })
      assert.containsSubset(yield* Effect.flip(one.send(next)), lostAfter(1, 1))
    }),

  "reports a rollback to a leader whose takeover the database has lost": (database) =>
    Effect.gen(function* () {
      const before = yield* begin(database, "before")
      yield* before.append("a")
      const back = yield* database.moment
      const one = yield* begin(database, "one")
      yield* back
      assert.containsSubset(
        yield* Effect.flip(one.send(one.next({ texts: ["b"] }))),
        lostAfter(1, 1)
      )
      assert.containsSubset(yield* Effect.flip(one.log.trim(one.lead, at(1, 1).index)), {
        _tag: "SharedLogRolledBack"
      })
      yield* before.append("c")
      assert.deepStrictEqual(yield* everything(one.log), ["1.1 noop a", "1.2 membership c"])
    }),

  "reports a rollback even if a late retry repeats the lost takeover": (database) =>
    Effect.gen(function* () {
      const before = yield* begin(database, "before")
      yield* before.append("a")
      const back = yield* database.moment
      yield* before.append("b")
      const one = yield* begin(database, "one")
      yield* back
      // This simulates a retry that was delayed in transit.
      yield* one.log.lead(one.lead)
      const next = one.next({ texts: ["c"] })
      assert.containsSubset(yield* Effect.flip(one.send(next)), lostAfter(1, 2))
      assert.deepStrictEqual(yield* everything(one.log), ["1.1 noop a"])
    }),

  "reports a rollback to a reader that has seen a lost entry": (database) =>
    Effect.gen(function* () {
      const one = yield* withoutB(database)
      const reader = yield* database.open("log")
      const read = (after: typeof start) => reader.read({ after, bytesMax: 1_000 })
      assert.containsSubset(yield* Effect.flip(read(at(1, 2))), lostAfter(1, 2))
      const following = Stream.runDrain(reader.follow(at(1, 2)))
      assert.containsSubset(yield* Effect.flip(following), lostAfter(1, 2))
      assert.strictEqual((yield* read(at(1, 1))).entries.length, 0)
      assert.deepStrictEqual(one.last, at(1, 2))
    }),

  "reports a rollback to the old leader and to readers after a new leader has written": (
    database
  ) =>
    Effect.gen(function* () {
      const one = yield* withoutB(database)
      const other = yield* begin(database, "other")
      yield* other.append("another b", "c")
      const next = one.next({ texts: ["c of one"] })
      assert.containsSubset(yield* Effect.flip(one.send(next)), lostAfter(1, 2))
      const reader = yield* database.open("log")
      const reading = reader.read({ after: at(1, 2), bytesMax: 1_000 })
      assert.containsSubset(yield* Effect.flip(reading), { ...lostAfter(1, 2), last: at(2, 3) })
      assert.deepStrictEqual(yield* everything(reader), [
        "1.1 noop a",
        "2.2 membership another b",
        "2.3 registration c"
      ])
    }),

  "accepts the retry of an append that was lost before it was acknowledged": (database) =>
    Effect.gen(function* () {
      const one = yield* begin(database, "one")
      yield* one.append("a")
      const back = yield* database.moment
      const unanswered = one.next({ texts: ["b"], records: { state: "b" } })
      yield* one.log.append(unanswered)
      yield* back
      yield* one.send(unanswered)
      yield* one.append("c")
      const lines = yield* everything(one.log)
      assert.deepStrictEqual(lines, ["1.1 noop a", "1.2 membership b", "1.3 registration c"])
    })
}
