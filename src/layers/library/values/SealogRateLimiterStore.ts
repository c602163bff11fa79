/**
 * Stores the state of Effect's `RateLimiter` in Sealog. All processes share each limit, and the limit
 * survives when those processes restart.
 *
 * A call is allowed only after the new token count is stored durably. A failure can waste tokens, but it
 * never lets more calls through than the limit allows. The `cause` of a `RateLimitStoreError` says what
 * failed, and does not include the key.
 *
 * Times come from the clocks of the calling processes. If a process's clock is one second ahead, one window
 * ends a second early. This inaccuracy does not add up over later windows.
 * Proof: `test/layers/library/values/LimitStores.test.ts`,
 * `test/layers/library/values/SealogRateLimiterStore.test.ts`.
 */
import type * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as RateLimiter from "effect/persistence/RateLimiter"
import type { KvStore } from "../../../services/store/KvStore.ts"
import * as OptionArguments from "../../base/calls/OptionArguments.ts"
import * as ExpiringRecords from "./ExpiringRecords.ts"
import * as RateLimitSteps from "./RateLimitSteps.ts"
import type { StorableSchema } from "./SchemaBytes.ts"

/** Says where the limits are stored, and how long a call waits for the cluster. */
export interface Options {
  /** The key prefix in `KvStore`. Default: "rate-limiter/". */
  readonly prefix?: string | undefined
  /** How long a call waits for the cluster before it fails. Default: 5 s. */
  readonly timeout?: Duration.Input | undefined
}

/**
 * Provides the store for Effect's `RateLimiter.layer`, so that all processes share each limit. A failure can
 * waste tokens, but never lets extra calls through. The layer is not memoized, so a program that runs several
 * Sealog nodes gets a separate store for each.
 */
export const layer = (
  options: Options = {}
): Layer.Layer<RateLimiter.RateLimiterStore, never, KvStore> =>
  Layer.fresh(Layer.effect(RateLimiter.RateLimiterStore, make(OptionArguments.ofLayer(options))))

const make = Effect.fnUntraced(function* ({ prefix = "rate-limiter/", timeout }: Options) {
  const under = <S extends ExpiringRecords.Expiring>(name: string, schema: StorableSchema<S>) =>
    ExpiringRecords.make({ prefix: `${prefix}${name}/`, schema, timeout })
  const updateWindow = yield* under("window", RateLimitSteps.Window)
  const updateBucket = yield* under("bucket", RateLimitSteps.Bucket)
  const updatePace = yield* under("adaptive", RateLimitSteps.Pace)

  return RateLimiter.RateLimiterStore.of({
    fixedWindow: (call) =>
      checked(call, updateWindow(call.key, RateLimitSteps.takeFromWindow(call))),
    tokenBucket: (call) =>
      checked(call, updateBucket(call.key, RateLimitSteps.takeFromBucket(call))),
    adaptiveConsume: (call) => checked(call, updatePace(call.key, RateLimitSteps.takeAtPace(call))),
    adaptiveFeedback: ({ retryAfter, ...call }) =>
      call.status === 429 && retryAfter !== undefined
        ? checked(call, updatePace(call.key, RateLimitSteps.slowDown({ ...call, retryAfter })))
        : Effect.void
  })
})

/**
 * Runs `update` only if `tokens` is finite and `limit` is not NaN. If NaN were stored as a count, the rate
 * limit would stop working for every process.
 */
const checked = <A>(
  { limit, tokens }: { readonly tokens: number; readonly limit?: number | undefined },
  update: Effect.Effect<A, ExpiringRecords.UpdateFailure>
): Effect.Effect<A, RateLimiter.RateLimiterError> =>
  Number.isFinite(tokens) && !Number.isNaN(limit)
    ? Effect.mapError(update, storeError)
    : Effect.fail(
        storeError(new RangeError("`tokens` must be finite, and `limit` must be a number"))
      )

const storeError = (cause: { readonly message: string }) =>
  new RateLimiter.RateLimiterError({
    reason: new RateLimiter.RateLimitStoreError({
      message: `cannot update a rate limit: ${cause.message}`,
      cause
    })
  })
