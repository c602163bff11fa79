/**
 * Repeats the reading of `sealog run --watch` whenever its keys may have changed, through every failure.
 *
 * A watch only triggers a reading, and so does its start. No change can therefore fall between two watches,
 * and a watch that fails is replaced instead of resumed.
 * Proof: `test/layers/command/run/Changes.test.ts`, `test/e2e/RunWatch.test.ts`.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Option from "effect/Option"
import * as Backoff from "../../../domain/Backoff.ts"
import * as FailureMeaning from "../../../domain/server/api/FailureMeaning.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"

export interface Failure {
  readonly _tag: string
  readonly message: string
}

export interface Options {
  /** One watch for each prefix. A watch runs `onResponse` once it has started, and after each change. */
  readonly watches: ReadonlyArray<(onResponse: Effect.Effect<void>) => Effect.Effect<void, Failure>>
  /** A failed reading is tried again, even if no key changes. */
  readonly reading: Effect.Effect<void, Failure>
  /** Runs once for an outage, and once for each other kind of failure, until a reading succeeds. */
  readonly report: (failure: Failure) => Effect.Effect<void>
}

/** A burst of changes ends after this long without a change. */
const quietMillis = 1_000
/** The reading follows the first change after this long, even if the burst goes on. */
const burstMillisMax = 10_000
/** A shorter failure is not reported, such as an election or `Compacted`. */
const failureMillisMin = 3_000
const pauses: Backoff.Pauses = { min: 250, max: 10_000 }

export const follow = Effect.fnUntraced(function* ({
  reading,
  report,
  watches
}: Options): Effect.fn.Return<never> {
  const nowMillis = yield* MonotonicClock.now
  let streak:
    | { readonly sinceMillis: number; readonly kinds: Set<string>; retries: number }
    | undefined
  const read = Effect.map(reading, () => {
    streak = undefined
  })
  for (;;) {
    const failure = yield* Effect.flip(readOnChange(watches, read))
    streak ??= { sinceMillis: nowMillis(), kinds: new Set(), retries: 0 }
    const kind = FailureMeaning.isTemporary(failure) ? "outage" : failure._tag
    if (nowMillis() - streak.sinceMillis >= failureMillisMin && !streak.kinds.has(kind)) {
      streak.kinds.add(kind)
      yield* report(failure)
    }
    yield* Effect.sleep(Backoff.millis(streak.retries++, pauses))
  }
})

/** Starts the watches, and reads after each burst, until a watch or a reading fails. */
const readOnChange = Effect.fnUntraced(function* (
  watches: Options["watches"],
  read: Options["reading"]
): Effect.fn.Return<never, Failure> {
  const change = Latch.makeUnsafe()
  const starts = watches.map(() => Deferred.makeUnsafe<void>())
  const watching = watches.map((watch, index) =>
    Effect.andThen(
      watch(
        Effect.asVoid(Effect.andThen(change.open, Deferred.succeed(starts[index]!, undefined)))
      ),
      Effect.fail(watchEnded)
    )
  )
  const burst = Effect.gen(function* () {
    do yield* change.close
    while (Option.isSome(yield* Effect.timeoutOption(change.await, quietMillis)))
  })
  const reader = Effect.gen(function* () {
    // A reading must not end a streak of failures while one watch may still be refused.
    yield* Effect.forEach(starts, Deferred.await)
    for (;;) {
      yield* change.await
      yield* Effect.timeoutOption(burst, burstMillisMax)
      yield* read
    }
  })
  return yield* Effect.raceAllFirst([...watching, reader])
})

/** A node ends such a watch only with a failure, but a silent end must not stop the readings either. */
const watchEnded: Failure = { _tag: "ConnectionLost", message: "the node has ended the watch" }
