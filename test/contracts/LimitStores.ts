/** The contracts of Effect's `RateLimiter` and `CircuitBreaker`, run against each store, Effect's too. */
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Deferred from "effect/Deferred"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as CircuitBreaker from "effect/persistence/CircuitBreaker"
import * as RateLimiter from "effect/persistence/RateLimiter"
import * as Schedule from "effect/Schedule"
import type * as Scope from "effect/Scope"
import type * as TestClock from "effect/testing/TestClock"
import { clockAt } from "../support/LimitPrograms.ts"

export interface Stores {
  readonly limits: RateLimiter.RateLimiterStore["Service"]
  readonly circuits: CircuitBreaker.CircuitBreakerStore["Service"]
}

/** Starts two programs that share their limits and circuits, and that use this clock. */
export type Programs = (
  clock: Clock.Clock
) => Effect.Effect<readonly [Stores, Stores], unknown, Scope.Scope>

type Adjust = TestClock.TestClock["adjust"]
type Body<A> = (first: A, second: A, adjust: Adjust) => Effect.Effect<void, unknown, Scope.Scope>

const testOf =
  <A>(programs: Programs, open: (stores: Stores) => Effect.Effect<A, never, Scope.Scope>) =>
  (title: string, body: Body<A>) =>
    it.live(title, () =>
      Effect.gen(function* () {
        const clock = yield* clockAt(1_000_000)
        const [first, second] = yield* programs(clock)
        const run = body(yield* open(first), yield* open(second), clock.adjust)
        yield* Effect.provideService(run, Clock.Clock, clock)
      })
    )

export const limiterOf = (store: Stores["limits"]) =>
  Effect.provideService(RateLimiter.make, RateLimiter.RateLimiterStore, store)

type Consume = Parameters<RateLimiter.RateLimiter["consume"]>[0]

/** Describes the answer to a call. The default limit is 3 in 3 seconds. */
export const consume = (limiter: RateLimiter.RateLimiter, options: Partial<Consume> = {}) =>
  Effect.match(limiter.consume({ key: "a", limit: 3, window: 3_000, ...options }), {
    onSuccess: ({ delay, remaining }) =>
      Duration.isZero(delay) ? `${remaining} left` : `wait ${Duration.toMillis(delay)}`,
    onFailure: ({ message, reason }) =>
      reason._tag === "RateLimitExceeded"
        ? `retry ${Duration.toMillis(reason.retryAfter)}`
        : message
  })

/** Keys that differ only at their ends, and that the store cannot hold as they are. */
const oddKeys = ["x".repeat(1_100), "é".repeat(510), "x".repeat(100_000)]
  .flatMap((start) => [`${start}1`, `${start}2`])
  .concat("\ud800", "\ud801")

export function describeRateLimiterStore(name: string, programs: Programs): void {
  const test = testOf(programs, ({ limits }) => limiterOf(limits))
  const bucket = { algorithm: "token-bucket" } as const

  describe(`a rate limiter on ${name}`, () => {
    test("starts a time window at the first call, and takes no token for a refused call", (first, second, adjust) =>
      Effect.gen(function* () {
        expect(yield* consume(first, { tokens: 2 })).toBe("1 left")
        yield* adjust(1_200)
        expect(yield* consume(second, { tokens: 2 })).toBe("retry 1800")
        expect(yield* consume(second)).toBe("0 left")
        yield* adjust(1_799)
        expect(yield* consume(first)).toBe("retry 1")
        yield* adjust(1)
        expect(yield* consume(first)).toBe("2 left")
      }))

    test("limits each key of any length or form on its own", (first, second) =>
      Effect.gen(function* () {
        for (const key of oddKeys)
          for (const options of [{ key }, { key, ...bucket }]) {
            expect(yield* consume(first, { ...options, tokens: 3 })).toBe("0 left")
            expect(yield* consume(second, options)).toMatch(/^retry/)
          }
      }))

    test("counts tokens separately for each key and each algorithm", (first, second) =>
      Effect.gen(function* () {
        expect(yield* consume(first, { tokens: 3 })).toBe("0 left")
        expect(yield* consume(second, bucket)).toBe("2 left")
        for (const key of ["", "a/", "A", "\u{1f511}"]) {
          expect(yield* consume(second, { key })).toBe("2 left")
        }
      }))

    test("with `onExceeded: delay` makes calls over the limit wait for a later time window", (first, second, adjust) =>
      Effect.gen(function* () {
        const delayed = { onExceeded: "delay", tokens: 3 } as const
        expect(yield* consume(first, delayed)).toBe("0 left")
        yield* adjust(500)
        expect(yield* consume(second, delayed)).toBe("wait 2500")
        expect(yield* consume(first, delayed)).toBe("wait 5500")
      }))

    test("refills a bucket token by token, up to its limit", (first, second, adjust) =>
      Effect.gen(function* () {
        expect(yield* consume(first, { ...bucket, tokens: 2.5 })).toBe("0.5 left")
        yield* adjust(400)
        expect(yield* consume(second, bucket)).toBe("retry 600")
        yield* adjust(600)
        expect(yield* consume(second, bucket)).toBe("0.5 left")
        expect(yield* consume(first, { ...bucket, onExceeded: "delay", tokens: 2 })).toBe(
          "wait 2000"
        )
        yield* adjust("1 minute")
        expect(yield* consume(first, bucket)).toBe("2 left")
      }))

    test("never refills if the time window is infinite, and never refuses if the limit is infinite", (first, second, adjust) =>
      Effect.gen(function* () {
        for (const algorithm of ["fixed-window", "token-bucket"] as const) {
          const once = { algorithm, limit: 1, window: Duration.infinity }
          expect(yield* consume(first, once)).toBe("0 left")
          yield* adjust("2 minutes")
          expect(yield* consume(second, once)).toBe("retry Infinity")
          const unlimited = { algorithm, key: "b", limit: Number.POSITIVE_INFINITY }
          expect(yield* consume(first, unlimited)).toBe("Infinity left")
        }
      }))

    test("gives each token to exactly one of many concurrent callers", (first, second) =>
      Effect.gen(function* () {
        for (const algorithm of ["fixed-window", "token-bucket"] as const) {
          const calls = Array.from({ length: 200 }, (_, at) =>
            consume(at % 2 === 0 ? first : second, { algorithm, limit: 150 })
          )
          const answers = yield* Effect.all(calls, { concurrency: "unbounded" })
          const passed = answers.filter((answer) => !answer.startsWith("retry"))
          const tokens = Array.from({ length: 150 }, (_, at) => `${at} left`)
          expect(passed.toSorted()).toEqual(tokens.toSorted())
        }
      }))

    test("adapts its delays after a server answers with HTTP 429, and stops delaying a minute later", (first, second, adjust) =>
      Effect.gen(function* () {
        const call = { key: "a", tokens: 1, fallbackLimit: 9, fallbackWindow: Duration.seconds(9) }
        const ask = Effect.map(
          first.adaptiveConsume(call),
          ({ delay, epoch, phase }) => `${phase} ${epoch}, wait ${Duration.toMillis(delay)}`
        )
        const answer = (epoch: number, status: number) =>
          second.adaptiveFeedback({ ...call, epoch, status, retryAfter: Duration.seconds(2) })
        yield* answer(0, 503)
        expect(yield* ask).toBe("inactive 0, wait 0")
        yield* answer(0, 429)
        expect(yield* ask).toBe("cooldown 0, wait 2000")
        yield* adjust(2_000)
        yield* Effect.all([ask, ask, answer(0, 429)])
        expect(yield* ask).toBe("learning 1, wait 0")
        yield* answer(1, 429)
        expect(yield* ask).toBe("learned 2, wait 2000")
        yield* adjust(62_000)
        expect(yield* ask).toBe("inactive 0, wait 0")
      }))
  })
}

/** By default, two failures in a row open the circuit for 1 second, then 2 seconds, and so on. */
export const breakerOf = (
  store: Stores["circuits"],
  options: Partial<Parameters<typeof CircuitBreaker.make>[0]> = {}
) =>
  CircuitBreaker.make({
    tripPolicy: CircuitBreaker.consecutive(2),
    openDuration: Schedule.exponential("1 second"),
    onStoreError: "fail",
    ...options
  }).pipe(Effect.provideService(CircuitBreaker.CircuitBreakerStore, store))

type Breaker = CircuitBreaker.CircuitBreaker
type Work = Effect.Effect<string, string>
export const good: Work = Effect.succeed("good")
export const bad: Work = Effect.fail("bad")

/** Describes the answer to a call through the circuit "a". */
export const through = (breaker: Breaker, work: Work) =>
  Effect.catch(breaker.execute(work, { key: "a" }), (error) => {
    if (typeof error === "string") return Effect.succeed(error)
    const { reason } = error
    return Effect.succeed(
      reason._tag === "CircuitOpen" ? `open ${Duration.toMillis(reason.retryAfter)}` : reason._tag
    )
  })

/** Returns once a call is running. `end` gives the call its outcome, and waits until that is recorded. */
export const running = Effect.fnUntraced(function* (breaker: Breaker) {
  const begun = yield* Deferred.make<void>()
  const outcome = yield* Deferred.make<string, string>()
  const work = Effect.andThen(Deferred.succeed(begun, undefined), Deferred.await(outcome))
  const fiber = yield* Effect.forkChild(through(breaker, work))
  const refused = Effect.flatMap(Fiber.join(fiber), (answer) => Effect.die(`refused: ${answer}`))
  yield* Effect.raceFirst(Deferred.await(begun), refused)
  const end = (as: Work) => Effect.andThen(Deferred.complete(outcome, as), Fiber.join(fiber))
  return { end, interrupt: Fiber.interrupt(fiber) }
})

export const trip = (breaker: Breaker) => Effect.all([through(breaker, bad), through(breaker, bad)])

export function describeCircuitBreakerStore(name: string, programs: Programs): void {
  const test = testOf(programs, ({ circuits }) => breakerOf(circuits))
  const tripPolicy = CircuitBreaker.rate({ threshold: 0.75, size: 4, minimumCalls: 3 })
  const rateTest = testOf(programs, ({ circuits }) => breakerOf(circuits, { tripPolicy }))

  describe(`a circuit breaker on ${name}`, () => {
    test("opens after consecutive failures, even if they happened in different programs that share the breaker", (first, second, adjust) =>
      Effect.gen(function* () {
        for (const work of [bad, good, bad]) yield* through(first, work)
        expect(yield* second.state("a")).toEqual({ _tag: "Closed", key: "a" })
        yield* through(second, bad)
        yield* adjust(300)
        expect(yield* through(first, good)).toBe("open 700")
        expect(yield* first.state("a")).toMatchObject({ _tag: "Open", consecutiveOpenings: 1 })
        expect(yield* first.state("b")).toEqual({ _tag: "Closed", key: "b" })
      }))

    test("opens for each key of any length or form on its own", (first, second) =>
      Effect.gen(function* () {
        for (const key of oddKeys) {
          expect(yield* second.state(key)).toEqual({ _tag: "Closed", key })
          yield* Effect.replicateEffect(Effect.flip(first.execute(bad, { key })), 2)
          expect(yield* second.state(key)).toMatchObject({ _tag: "Open", key })
        }
      }))

    rateTest(
      "opens when the failure rate among the latest calls reaches its threshold",
      (first, second) =>
        Effect.gen(function* () {
          for (const work of [bad, bad]) yield* through(first, work)
          for (const work of [good, good, bad, bad]) yield* through(second, work)
          expect(yield* through(first, bad)).toBe("bad")
          expect(yield* through(second, good)).toBe("open 1000")
        })
    )

    test("allows one trial call while it is half-open, and another if that call is interrupted", (first, second, adjust) =>
      Effect.gen(function* () {
        yield* trip(first)
        yield* adjust(1_000)
        const probe = yield* running(first)
        expect(yield* through(second, good)).toBe("CircuitHalfOpen")
        yield* probe.interrupt
        expect(yield* second.state("a")).toMatchObject({ _tag: "HalfOpen", probing: false })
        expect(yield* through(second, good)).toBe("good")
        expect(yield* first.state("a")).toMatchObject({ _tag: "Closed" })
      }))

    test("allows only one of many concurrent calls while it is half-open", (first, second, adjust) =>
      Effect.gen(function* () {
        yield* trip(first)
        yield* adjust(1_000)
        const calls = Array.from({ length: 40 }, (_, at) => through(at % 2 ? first : second, bad))
        const answers = yield* Effect.all(calls, { concurrency: "unbounded" })
        const admitted = answers.filter((answer) => !/^(CircuitHalfOpen|open 2000)$/.test(answer))
        expect(admitted).toEqual(["bad"])
      }))

    test("stays open twice as long if it trips again, unless it was closed for as long as it had been open", (first, second, adjust) =>
      Effect.gen(function* () {
        yield* trip(first)
        yield* adjust(1_000)
        yield* through(second, good)
        yield* adjust(999)
        yield* trip(first)
        expect(yield* through(second, good)).toBe("open 2000")
        yield* adjust(2_000)
        yield* through(second, good)
        yield* adjust(2_000)
        yield* trip(first)
        expect(yield* through(second, good)).toBe("open 1000")
      }))

    test("ignores a call that began before the circuit opened", (first, second, adjust) =>
      Effect.gen(function* () {
        const late = yield* running(first)
        yield* trip(second)
        yield* adjust(1_000)
        yield* through(second, good)
        yield* through(second, bad)
        yield* late.end(bad)
        expect(yield* second.state("a")).toMatchObject({ _tag: "Closed" })
      }))

    test("forgets its failures after an idle hour, and ignores the failure of a call that began before that hour", (first, second, adjust) =>
      Effect.gen(function* () {
        const late = yield* running(first)
        yield* through(first, bad)
        yield* adjust("1 hour")
        yield* through(second, bad)
        yield* late.end(bad)
        expect(yield* second.state("a")).toMatchObject({ _tag: "Closed" })
      }))
  })
}
