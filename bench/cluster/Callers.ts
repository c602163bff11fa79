/** Callers that send requests to a cluster back to back, and a record of when each was answered. */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type { KvStore } from "../../src/services/store/KvStore.ts"
import { seededNumbers } from "../../test/support/SeededNumbers.ts"
import type { Measured } from "./Side.ts"

export const keyCount = 10_000
export const valueBytes = 1_024
const value = Buffer.alloc(valueBytes, 0x5a)

/** The measurements of one time interval. */
export interface Stretch extends Measured {
  readonly seconds: number
  /** The longest gap during which no call was answered. */
  readonly longestSilenceMillis: number
  /** The error message of the first call that failed. */
  readonly firstFailure: string | undefined
}

interface CallFailure {
  readonly message: string
}

export type Call = Effect.Effect<unknown, CallFailure>

type Put = (key: Uint8Array, value: Uint8Array) => Call

/** Returns a quantile of the sorted values. For example, a `share` of 0.99 gives the p99. */
export const below = (sorted: ReadonlyArray<number>, share: number): number =>
  sorted[Math.floor(share * (sorted.length - 1))] ?? 0

export class Answers {
  private readonly answered: Array<{ readonly at: number; readonly millis: number }> = []
  private readonly failed: Array<{ readonly at: number; readonly message: string }> = []
  private next = Deferred.makeUnsafe<void>()

  get count(): number {
    return this.answered.length
  }

  get errors(): number {
    return this.failed.length
  }

  get firstFailure(): string | undefined {
    return this.failed[0]?.message
  }

  add(sentAt: number): void {
    const at = performance.now()
    this.answered.push({ at, millis: at - sentAt })
    this.wakeWaiters()
  }

  fail({ message }: CallFailure): void {
    this.failed.push({ at: performance.now(), message })
    this.wakeWaiters()
  }

  private wakeWaiters(): void {
    const { next } = this
    this.next = Deferred.makeUnsafe()
    Deferred.doneUnsafe(next, Effect.void)
  }

  /** Sleeps for `seconds`. If no call ended meanwhile, waits for one, so there is something to measure. */
  pause(seconds: number): Effect.Effect<void> {
    const endedCount = () => this.count + this.errors
    return Effect.suspend(() => {
      const before = endedCount()
      const more = Effect.suspend(() =>
        endedCount() === before ? Deferred.await(this.next) : Effect.void
      )
      return Effect.andThen(Effect.sleep(1_000 * seconds), more)
    })
  }

  /** Summarises the calls that ended between two `performance.now()` timestamps. */
  between(from: number, until: number): Stretch {
    const isWithin = ({ at }: { readonly at: number }) => from <= at && at <= until
    const within = this.answered.filter(isWithin)
    const failed = this.failed.filter(isWithin)
    const millis = within.map((answer) => answer.millis).sort((one, other) => one - other)
    let [silentSince, longestSilenceMillis] = [from, 0]
    for (const at of [...within.map((answer) => answer.at), until]) {
      longestSilenceMillis = Math.max(longestSilenceMillis, at - silentSince)
      silentSince = at
    }
    const seconds = (until - from) / 1_000
    return {
      seconds,
      calls: within.length,
      perSecond: within.length / seconds,
      p50Millis: below(millis, 0.5),
      p99Millis: below(millis, 0.99),
      longestSilenceMillis,
      errors: failed.length,
      firstFailure: failed[0]?.message
    }
  }
}

export interface Calls {
  readonly callers: number
  /** The call of every caller, or a call for each caller. */
  readonly call: Call | ReadonlyArray<Call>
  /** The mean of an exponentially distributed pause before each call. By default, there is no pause. */
  readonly pauseMillis?: number | undefined
  /** Each caller checks this after each answer, and stops if it returns false. */
  readonly goesOn: () => boolean
}

/** Runs the callers, and returns when every caller has received its last answer. */
export const run = (
  answers: Answers,
  { call, callers, goesOn, pauseMillis }: Calls
): Effect.Effect<void> => {
  const afterPause = (timed: Effect.Effect<void>) =>
    pauseMillis === undefined
      ? timed
      : Effect.suspend(() => Effect.delay(timed, -pauseMillis * Math.log(1 - numbers.next())))
  const callerOf = (ownCall: Call) =>
    Effect.suspend(() => {
      const sentAt = performance.now()
      return Effect.match(ownCall, {
        onFailure: (failure) => answers.fail(failure),
        onSuccess: () => answers.add(sentAt)
      })
    }).pipe(afterPause, Effect.repeat({ while: goesOn }))
  const all = Array.from({ length: callers }, (_, at) =>
    callerOf(Effect.isEffect(call) ? call : call[at]!)
  )
  return Effect.all(all, { concurrency: "unbounded", discard: true })
}

/** Runs the callers for `seconds`, and returns their measurements. */
export const runFor = (seconds: number, calls: Omit<Calls, "goesOn">): Effect.Effect<Stretch> =>
  Effect.gen(function* () {
    const answers = new Answers()
    const from = performance.now()
    const until = from + 1_000 * seconds
    yield* run(answers, { ...calls, goesOn: () => performance.now() < until })
    return answers.between(from, performance.now())
  })

/** Starts the callers in the background. They run until `end` is run or the scope closes. */
export const begin = Effect.fnUntraced(function* (calls: Omit<Calls, "goesOn">) {
  const answers = new Answers()
  let isOver = false
  const running = yield* Effect.forkScoped(run(answers, { ...calls, goesOn: () => !isOver }))
  return {
    /** Runs `other`, and measures the calls that ended while it ran. */
    during: <A, E, R>(other: Effect.Effect<A, E, R>) =>
      Effect.gen(function* () {
        const from = performance.now()
        yield* other
        return answers.between(from, performance.now())
      }),
    pause: (seconds: number) => answers.pause(seconds),
    /** Stops the callers, and returns all their answers. */
    end: Effect.suspend(() => {
      isOver = true
      return Effect.as(Fiber.join(running), answers)
    })
  }
})

const numbers = seededNumbers(1)
export const anyKey = (count: number = keyCount): Buffer =>
  Buffer.from(`key-${numbers.below(count)}`)

export const putting = (put: Put, count?: number): Call =>
  Effect.suspend(() => put(anyKey(count), value))

export const puttingTo = (store: KvStore["Service"]): Call => putting(store.put)
