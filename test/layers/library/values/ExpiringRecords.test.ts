/** Batches, their bounds, and the removal of expired records. */
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Random from "effect/Random"
import * as References from "effect/References"
import * as Schema from "effect/Schema"
import * as Scope from "effect/Scope"
import { ProposalTimedOut } from "../../../../src/domain/replication/engine/Errors.ts"
import * as ExpiringRecords from "../../../../src/layers/library/values/ExpiringRecords.ts"
import { settled, start } from "../../../support/Fibers.ts"
import {
  clockAt,
  hookedNode,
  inProgram,
  watched,
  whileTicking
} from "../../../support/LimitPrograms.ts"
import { text } from "../../../support/NodeCalls.ts"

const schema = Schema.Struct({ count: Schema.Int, expiresAtMillis: Schema.Number })

const setUp = Effect.gen(function* () {
  const node = yield* hookedNode
  const clock = yield* clockAt(0)
  /** Returns a function that counts in a record. By default, the record expires after a second. */
  const program = (own: Clock.Clock = clock, store = node.hooked) =>
    inProgram(ExpiringRecords.make({ prefix: "r/", schema }), {
      clock: own,
      store
    }).pipe(
      Effect.map(
        (update) =>
          (key: string, lifeMillis = 1_000) =>
            update(key, (state, nowMillis) => {
              const count = (state?.count ?? 0) + 1
              return [count, { count, expiresAtMillis: nowMillis + lifeMillis }]
            })
      )
    )
  /** Holds the next transaction until `release`. */
  const hold = Effect.gen(function* () {
    const reached = yield* Deferred.make<void>()
    const released = yield* Deferred.make<void>()
    node.beforeTxn(
      1,
      Effect.andThen(Deferred.succeed(reached, undefined), Deferred.await(released))
    )
    return { reached: Deferred.await(reached), release: Deferred.succeed(released, undefined) }
  })
  /** Starts a program at this time, and waits for the end of its first sweep. */
  const sweepAt = Effect.fnUntraced(function* (millis: number) {
    const base = yield* clockAt(millis)
    const { asleep, clock: own } = yield* watched(base, 60_000)
    yield* program(own)
    const pauseMillis = yield* asleep
    return { again: Effect.andThen(base.adjust(pauseMillis), asleep) }
  })
  return { ...node, clock, count: yield* program(), hold, program, sweepAt }
})

describe("read-modify-write updates through ExpiringRecords", () => {
  it.effect(
    "are applied in order and batched into two writes if 1,000 callers update one key concurrently",
    () =>
      Effect.gen(function* () {
        const { count, hold, store } = yield* setUp
        const { release } = yield* hold
        const calls = yield* Effect.forEach(Array.from({ length: 1_000 }), () => start(count("a")))
        yield* release
        expect(yield* Fiber.joinAll(calls)).toEqual(calls.map((_, at) => at + 1))
        expect((yield* store.get(text("r/a")))?.revision).toBe(2)
      })
  )

  it.effect("are retried after a write conflict, and fail after `attemptsMax` conflicts", () =>
    Effect.gen(function* () {
      const { beforeTxn, count, hooks, program, store } = yield* setUp
      beforeTxn(1, (yield* program())("a"))
      expect(yield* count("a")).toBe(2)
      const { value } = (yield* store.get(text("r/a")))!
      let attempts = 0
      hooks.txn = (options) => {
        attempts += 1
        return Effect.andThen(Effect.orDie(store.put(text("r/a"), value)), store.txn(options))
      }
      expect(yield* Effect.flip(count("a"))).toMatchObject({ reason: "contended" })
      expect(attempts).toBe(ExpiringRecords.attemptsMax)
    })
  )

  it.effect(
    "need at most 4 write attempts on average if 20 programs compete for one key, and starve no program",
    () =>
      Effect.gen(function* () {
        const { clock, program, store } = yield* setUp
        const onClock = Effect.provideService(Clock.Clock, clock)
        let [writeCount, callCount] = [0, 0]
        const delayed = <A, E>(millis: number, call: Effect.Effect<A, E>) =>
          Effect.andThen(onClock(Effect.sleep(millis)), call)
        const slowStore: typeof store = {
          ...store,
          get: (key) => delayed(2, store.get(key)),
          txn: (options) => {
            writeCount += 1
            return delayed(5, store.txn(options))
          }
        }
        const callers = (yield* Effect.replicateEffect(program(clock, slowStore), 20)).map(
          Effect.fnUntraced(function* (count) {
            const results: Array<number> = []
            while (callCount++ < 200) results.push(yield* onClock(count("a", 60_000)))
            return results
          })
        )
        const results = yield* whileTicking(
          Effect.all(callers, { concurrency: "unbounded" }),
          clock.adjust(1)
        )
        expect(new Set(results.flat()).size).toBe(200)
        expect(writeCount).toBeLessThanOrEqual(4 * 200)
        for (const own of results) expect(own.length).toBeGreaterThan(1)
      }).pipe(Random.withSeed(1))
  )

  it.effect(
    "time out behind a stalled write even if they are uninterruptible, and those still queued are never written",
    () =>
      Effect.gen(function* () {
        const { clock, count, hold } = yield* setUp
        const { reached, release } = yield* hold
        const call = Effect.provideService(Effect.flip(count("a", 60_000)), Clock.Clock, clock)
        const calls = yield* Effect.forEach([1, 2, 3], () => start(Effect.uninterruptible(call)))
        yield* reached
        yield* clock.adjust("5 seconds")
        for (const error of yield* Fiber.joinAll(calls)) {
          expect(error).toMatchObject({ reason: "timedOut" })
        }
        yield* release
        // The write that was in flight is applied. The two calls that waited are not.
        expect(yield* count("a")).toBe(2)
      })
  )

  it.effect("are refused while `callsMax` earlier updates are still pending", () =>
    Effect.gen(function* () {
      const { count, hold } = yield* setUp
      const { release } = yield* hold
      const first = yield* start(count("a"))
      const giveUp = Effect.flatMap(start(count("a")), Fiber.interrupt)
      for (let calls = 1; calls < ExpiringRecords.callsMax; calls++) yield* giveUp
      expect(yield* Effect.flip(count("b"))).toMatchObject({ reason: "crowded" })
      yield* release
      yield* Fiber.join(first)
      expect(yield* count("a")).toBe(2)
    })
  )

  it.effect(
    "fail if they are pending when the ExpiringRecords scope closes, or start after it has closed",
    () =>
      Effect.gen(function* () {
        const { hold, program } = yield* setUp
        const scope = yield* Scope.make()
        const count = yield* Scope.provide(program(), scope)
        const { reached } = yield* hold
        const waiting = yield* start(Effect.flip(count("a")))
        yield* reached
        yield* Scope.close(scope, Exit.void)
        expect(yield* Fiber.join(waiting)).toMatchObject({ reason: "closed" })
        expect(yield* Effect.flip(count("a"))).toMatchObject({ reason: "closed" })
      })
  )
})

describe("the sweep that deletes expired records", () => {
  it.effect("removes records a minute after they expire, and keeps all other data", () =>
    Effect.gen(function* () {
      const { count, keysUnder, store, sweepAt } = yield* setUp
      const keys = Array.from({ length: 300 }, (_, at) => `${at}`)
      yield* Effect.forEach(keys, (key) => count(key), { concurrency: "unbounded" })
      yield* count("for ever", Number.POSITIVE_INFINITY)
      yield* store.put(text("r/other"), text('{"expiresAtMillis":0}'))
      yield* store.put(text("s"), (yield* store.get(text("r/0")))!.value)
      const { again } = yield* sweepAt(60_999)
      expect(yield* keysUnder("")).toHaveLength(303)
      yield* again
      expect(yield* keysUnder("")).toEqual(["r/for ever", "r/other", "s"])
    })
  )

  it.effect("removes the records behind a program's first key, before it has read all others", () =>
    Effect.gen(function* () {
      const { count, hooks, keysUnder, program, store } = yield* setUp
      yield* Effect.andThen(count("a"), count("z"))
      hooks.range = (query) => (query.span._tag === "Prefix" ? Effect.never : store.range(query))
      yield* (yield* program(yield* clockAt(61_000)))("m")
      yield* settled
      expect(yield* keysUnder("r/")).toEqual(["r/a", "r/m"])
    })
  )

  it.effect("keeps an expired record that is updated while the sweep runs", () =>
    Effect.gen(function* () {
      const { beforeTxn, count, keysUnder, sweepAt } = yield* setUp
      for (const key of ["a", "b", "c"]) yield* count(key)
      beforeTxn(1, count("b", 100_000))
      yield* sweepAt(61_000)
      expect(yield* keysUnder("r/")).toEqual(["r/b"])
    })
  )

  it.effect("deletes the records on its next run if its transaction times out", () =>
    Effect.gen(function* () {
      const { count, hooks, keysUnder, store, sweepAt } = yield* setUp
      yield* count("a")
      hooks.txn = () => Effect.fail(new ProposalTimedOut({ timeoutMillis: 1 }))
      const { again } = yield* sweepAt(61_000).pipe(
        Effect.provideService(References.MinimumLogLevel, "None")
      )
      expect(yield* keysUnder("r/")).toEqual(["r/a"])
      hooks.txn = store.txn
      yield* again
      expect(yield* keysUnder("r/")).toEqual([])
    })
  )
})
