/** What a memory store never meets: unknown outcomes, restarts, different clocks and foreign data. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as RateLimiter from "effect/persistence/RateLimiter"
import { ProposalTimedOut } from "../../../../src/domain/replication/engine/Errors.ts"
import * as SealogRateLimiterStore from "../../../../src/layers/library/values/SealogRateLimiterStore.ts"
import { consume, limiterOf } from "../../../contracts/LimitStores.ts"
import { clockAt, hookedNode, inProgram, serviceOf } from "../../../support/LimitPrograms.ts"
import { text } from "../../../support/NodeCalls.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const setUp = Effect.gen(function* () {
  const node = yield* hookedNode
  const programAt = Effect.fnUntraced(function* (
    millis: number,
    options?: SealogRateLimiterStore.Options
  ) {
    const clock = yield* clockAt(millis)
    const open = serviceOf(RateLimiter.RateLimiterStore, SealogRateLimiterStore.layer(options))
    const limiter = yield* limiterOf(yield* inProgram(open, { clock, store: node.hooked }))
    return { ...limiter, adjust: clock.adjust }
  })
  return { ...node, programAt }
})

const algorithms = ["fixed-window", "token-bucket"] as const

it.effect.each(algorithms)(
  "the rate limiter never grants the same token twice, even if its writes are lost or applied late; algorithm: %s",
  (algorithm) =>
    Effect.gen(function* () {
      const { hooks, programAt, store } = yield* setUp
      const numbers = seededNumbers(1)
      const unknown = Effect.fail(new ProposalTimedOut({ timeoutMillis: 1 }))
      const late: Array<Effect.Effect<unknown>> = []
      hooks.txn = Effect.fnUntraced(function* (options) {
        yield* Effect.all(late.splice(0, numbers.below(2)))
        const fate = (["lost", "late", "unanswered"] as const)[numbers.below(8)]
        if (fate === "late") late.push(Effect.orDie(store.txn(options)))
        if (fate === "unanswered") yield* store.txn(options)
        return yield* fate === undefined ? store.txn(options) : unknown
      })
      const answers: Array<string> = []
      const callUntilRefused = (limiter: RateLimiter.RateLimiter) =>
        consume(limiter, { algorithm, limit: 200 }).pipe(
          Effect.tap((answer) => Effect.sync(() => answers.push(answer))),
          Effect.repeat({ until: (answer) => answer.startsWith("retry") })
        )
      const programs = yield* Effect.all([programAt(0), programAt(0), programAt(0)])
      yield* Effect.forEach([...programs, ...programs], callUntilRefused, {
        concurrency: "unbounded"
      })
      const passed = answers.filter((answer) => /^\d+ left$/.test(answer))
      const failed = answers.filter((answer) => answer.startsWith("cannot update a rate limit"))
      expect(new Set(passed).size).toBe(passed.length)
      // Some tokens are wasted, but only by calls that failed.
      expect(passed.length).toBeLessThan(200)
      expect(passed.length + failed.length).toBeGreaterThanOrEqual(200)
    })
)

it.effect.each(algorithms)(
  "an exhausted rate limit survives a restart of the program, and rejecting a call writes nothing; algorithm: %s",
  (algorithm) =>
    Effect.gen(function* () {
      const { hooks, programAt } = yield* setUp
      yield* Effect.scoped(
        Effect.flatMap(programAt(0), (old) => consume(old, { algorithm, tokens: 3 }))
      )
      hooks.txn = () => Effect.die("a refusal must not write")
      expect(yield* consume(yield* programAt(500), { algorithm })).toMatch(/^retry/)
    })
)

it.effect.each(algorithms)(
  "a rate limit shared by two programs grants extra tokens only once if one program's clock is ahead; algorithm: %s",
  (algorithm) =>
    Effect.gen(function* () {
      const { programAt } = yield* setUp
      const programs = [yield* programAt(0), yield* programAt(30_000)]
      let passedCount = 0
      for (let second = 0; second < 12; second++) {
        for (const program of programs) {
          while ((yield* consume(program, { algorithm })).endsWith("left")) passedCount += 1
          yield* program.adjust(1_000)
        }
      }
      // With equal clocks, the counts would be 12 and 14.
      expect(passedCount).toBe(3 + (algorithm === "fixed-window" ? 12 : 14))
    })
)

it.effect(
  "the retry delay of an exhausted rate limit does not grow for a program whose clock is behind",
  () =>
    Effect.gen(function* () {
      const { programAt } = yield* setUp
      yield* consume(yield* programAt(30_000), { tokens: 3 })
      expect(yield* consume(yield* programAt(0))).toBe("retry 3000")
    })
)

it.effect(
  "the rate limiter stores its keys under the configured prefix, which is `rate-limiter/` by default",
  () =>
    Effect.gen(function* () {
      const { keysUnder, programAt } = yield* setUp
      yield* consume(yield* programAt(0))
      yield* consume(yield* programAt(0, { prefix: "shop/" }), { algorithm: "token-bucket" })
      expect(yield* keysUnder("")).toEqual(["rate-limiter/window/a", "shop/bucket/a"])
    })
)

it.effect(
  "the rate limiter fails with RateLimitStoreError for an invalid key, token count or stored value, and keeps the key out of the error",
  () =>
    Effect.gen(function* () {
      const { keysUnder, programAt, store } = yield* setUp
      const limiter = yield* programAt(0)
      yield* store.put(text("rate-limiter/window/secret"), text("secret"))
      const calls = [
        [{ key: "secret" }, "Malformed"],
        [{ key: 7 as never }, "SchemaError"],
        [{ key: "secret 2", tokens: Number.NaN }, "RangeError"]
      ] as const
      for (const [call, name] of calls) {
        const error = yield* Effect.flip(limiter.consume({ limit: 3, window: 3_000, ...call }))
        expect(error.reason).toMatchObject({ _tag: "RateLimitStoreError", cause: { name } })
        expect(error.message + JSON.stringify(error)).not.toContain("secret")
      }
      expect(yield* keysUnder("")).toHaveLength(1)
    })
)
