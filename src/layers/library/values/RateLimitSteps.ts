/**
 * The stored states of a rate limit, and the pure functions that update them.
 *
 * A state expires once it is no longer needed, for example when a bucket is full again. If a window is
 * infinite, the stored times are infinite too.
 * Proof: `test/layers/library/values/LimitStores.test.ts`, which compares these functions with Effect's
 * in-memory store.
 */
import * as Duration from "effect/Duration"
import type * as RateLimiter from "effect/persistence/RateLimiter"
import * as Schema from "effect/Schema"
import type { Step } from "./ExpiringRecords.ts"

type Store = RateLimiter.RateLimiterStore["Service"]

export const Window = Schema.Struct({ count: Schema.Number, expiresAtMillis: Schema.Number })
export type Window = typeof Window.Type

/**
 * Takes tokens from a fixed window. If `options.limit` is set, the window keeps the length that it started
 * with. Otherwise, the window is extended for each token that is taken.
 */
export const takeFromWindow =
  (
    options: Parameters<Store["fixedWindow"]>[0]
  ): Step<Window, readonly [count: number, remainingMillis: number]> =>
  (window, nowMillis) => {
    const { limit, tokens } = options
    const tokenMillis = Duration.toMillis(options.refillRate)
    const count = (window?.count ?? 0) + tokens
    let expiresAtMillis = window?.expiresAtMillis ?? nowMillis
    if (limit === undefined) expiresAtMillis += millisFor(tokens, tokenMillis)
    else if (count > limit) return [[count, expiresAtMillis - nowMillis], window]
    else if (window === undefined && tokens > 0) expiresAtMillis += millisFor(limit, tokenMillis)
    return [[count, expiresAtMillis - nowMillis], { count, expiresAtMillis }]
  }

export const Bucket = Schema.Struct({
  /** The tokens in the bucket. The number is negative if callers have reserved tokens from future refills. */
  tokens: Schema.Number,
  refilledAtMillis: Schema.Number,
  expiresAtMillis: Schema.Number
})
export type Bucket = typeof Bucket.Type

export const takeFromBucket =
  (
    options: Parameters<Store["tokenBucket"]>[0]
  ): Step<Bucket, readonly [remaining: number, sinceRefillMillis: number]> =>
  (bucket, nowMillis) => {
    const { limit } = options
    const tokenMillis = Duration.toMillis(options.refillRate)
    let { refilledAtMillis, tokens } = bucket ?? { tokens: limit, refilledAtMillis: nowMillis }
    const refillCount = Math.floor((nowMillis - refilledAtMillis) / tokenMillis)
    if (refillCount > 0) {
      tokens = Math.min(tokens + refillCount, limit)
      refilledAtMillis += refillCount * tokenMillis
    }
    // While the bucket is full, elapsed time does not count towards the next refill.
    if (tokens >= limit) refilledAtMillis = nowMillis
    const remaining = tokens - options.tokens
    if (remaining >= 0 || options.allowOverflow) tokens = remaining
    const expiresAtMillis = refilledAtMillis + millisFor(Math.ceil(limit - tokens), tokenMillis)
    return [
      [remaining, Math.max(0, nowMillis - refilledAtMillis)],
      { tokens, refilledAtMillis, expiresAtMillis }
    ]
  }

/**
 * Returns the time needed to refill `tokens`, which is `tokens * tokenMillis`. Either factor may be infinite,
 * and `0 * Infinity` is NaN, so zero is handled separately.
 */
const millisFor = (tokens: number, tokenMillis: number): number =>
  tokens === 0 || tokenMillis === 0 ? 0 : tokens * tokenMillis

const pace = { epoch: Schema.Int, expiresAtMillis: Schema.Number }

/** The state of an adaptive limit, which learns a server's rate limit from its HTTP 429 responses. */
export const Pace = Schema.Union([
  Schema.Struct({ phase: Schema.Literal("cooldown"), ...pace, untilMillis: Schema.Number }),
  /**
   * The server's limit is not known yet. To estimate the limit, this phase counts the tokens that are used
   * until the next 429 response.
   */
  Schema.Struct({
    phase: Schema.Literal("learning"),
    ...pace,
    sinceMillis: Schema.Number,
    count: Schema.Number
  }),
  /**
   * The limit is known. Callers have reserved `count` tokens, which will all have been refilled at
   * `untilMillis`.
   */
  Schema.Struct({
    phase: Schema.Literal("learned"),
    ...pace,
    limit: Schema.Number,
    windowMillis: Schema.Number,
    count: Schema.Number,
    untilMillis: Schema.Number
  })
])
export type Pace = typeof Pace.Type

/**
 * An adaptive limit is kept for a minute after its window ends. A window lasts at most an hour. Effect's own
 * stores use the same values.
 */
const paceKeptMillis = 60_000
const paceWindowMillisMax = 60 * 60_000

export const takeAtPace =
  ({
    fallbackWindow,
    tokens
  }: RateLimiter.AdaptiveConsumeOptions): Step<Pace, RateLimiter.AdaptiveConsumeResult> =>
  (pace, nowMillis) => {
    const answer = (next: Pace, delayMillis = 0) => {
      const delay = delayMillis > 0 ? Duration.millis(delayMillis) : Duration.zero
      return [{ delay, epoch: next.epoch, phase: next.phase }, next] as const
    }
    switch (pace?.phase) {
      case undefined:
        return [{ delay: Duration.zero, epoch: 0, phase: "inactive" }, undefined]
      case "cooldown":
        if (nowMillis < pace.untilMillis) return answer(pace, pace.untilMillis - nowMillis)
        return answer({
          phase: "learning",
          epoch: pace.epoch + 1,
          sinceMillis: nowMillis,
          count: tokens,
          expiresAtMillis: nowMillis + Duration.toMillis(fallbackWindow) + paceKeptMillis
        })
      case "learning":
        return answer({ ...pace, count: pace.count + tokens })
      case "learned": {
        const tokenMillis = pace.windowMillis / pace.limit
        const count = (nowMillis < pace.untilMillis ? pace.count : 0) + tokens
        const untilMillis = Math.max(pace.untilMillis, nowMillis) + tokens * tokenMillis
        // Find the window in which the caller's last token becomes available, and delay the caller until that
        // window starts.
        const ageMillis = count * tokenMillis - (untilMillis - nowMillis)
        const startMillis = Math.floor((count - 1) / pace.limit) * pace.windowMillis
        return answer({ ...pace, count, untilMillis }, startMillis - ageMillis)
      }
    }
  }

/**
 * Updates the adaptive limit after a 429 response. The response is ignored if the limit's `epoch` (a version
 * counter) has changed since the refused request took its tokens.
 */
export const slowDown =
  (refusal: {
    readonly epoch: number
    readonly tokens: number
    readonly retryAfter: Duration.Duration
  }): Step<Pace, void> =>
  (pace, nowMillis) => {
    const { epoch } = refusal
    if (epoch !== (pace?.epoch ?? 0)) return [undefined, pace]
    const waitMillis = asWindowMillis(Duration.toMillis(refusal.retryAfter))
    if (pace?.phase === "learning" && pace.count > refusal.tokens) {
      const limit = pace.count - refusal.tokens
      const windowMillis = asWindowMillis(nowMillis - pace.sinceMillis + waitMillis)
      const learned: Pace = {
        phase: "learned",
        epoch: epoch + 1,
        limit,
        windowMillis,
        count: limit,
        untilMillis: pace.sinceMillis + windowMillis,
        expiresAtMillis: nowMillis + windowMillis + paceKeptMillis
      }
      return [undefined, learned]
    }
    const earlierMillis = pace?.phase === "cooldown" ? pace.untilMillis : 0
    const untilMillis = Math.max(earlierMillis, nowMillis + waitMillis)
    const expiresAtMillis = untilMillis + paceKeptMillis
    return [undefined, { phase: "cooldown", epoch, untilMillis, expiresAtMillis }]
  }

const asWindowMillis = (millis: number): number =>
  millis > 0 ? Math.min(millis, paceWindowMillisMax) : 1
