/**
 * Small, expiring records in `KvStore`. Several processes can update the same record atomically.
 *
 * Each update is a step: a pure function of the record. A process runs all pending steps for one key as a
 * batch. The batch reads the record once. If the steps change the record, the batch writes it with a
 * compare-and-swap. A process runs one batch at a time for each key, so it has at most one write in flight
 * for that key.
 *
 * A caller gets its result only after the write is known to be applied. If the outcome of the write is
 * unknown, the whole batch fails and is not retried. So a step is applied at most once.
 *
 * After conflicts, a process pauses between retries, and also between its next writes of that key. Without
 * the second pause, the winner would keep the key busy and starve the other processes. Pauses are multiples
 * of the time that a conflict took, so they suit any network.
 *
 * Time never runs backwards for a record. A step receives the later of two times: this process's clock, and
 * the time of the record's last write.
 * Proof: `test/layers/library/values/ExpiringRecords.test.ts`.
 */
import { hash } from "node:crypto"
import { isDeepStrictEqual } from "node:util"
import * as Clock from "effect/Clock"
import * as Deferred from "effect/Deferred"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as FiberSet from "effect/FiberSet"
import * as Random from "effect/Random"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import type * as Scope from "effect/Scope"
import * as Backoff from "../../../domain/Backoff.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import type { Operation } from "../../../domain/store/kv/Txn.ts"
import { KvStore } from "../../../services/store/KvStore.ts"
import * as CallerGuard from "../../base/calls/CallerGuard.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as KeyText from "./KeyText.ts"
import * as KvSwap from "./KvSwap.ts"
import * as RecordSweep from "./RecordSweep.ts"
import * as SchemaBytes from "./SchemaBytes.ts"

export interface Expiring {
  /** From this time on, the state counts as absent. */
  readonly expiresAtMillis: number
}

/** Computes the caller's result and the record's next state. A step is rerun after a write conflict. */
export type Step<S, A> = (
  state: S | undefined,
  nowMillis: number
) => readonly [result: A, next: S | undefined]

/**
 * Why an update failed: a `KvStore` failure, an invalid prefix or record, or {@link RecordUnavailable}. The
 * failure never includes the key.
 */
export interface UpdateFailure {
  readonly _tag: string
  readonly message: string
}

export type Update<S> = <A>(key: string, step: Step<S, A>) => Effect.Effect<A, UpdateFailure>

export interface Options<S> {
  readonly prefix: string
  readonly schema: SchemaBytes.StorableSchema<S>
  /** How long a caller waits for its result. Default: 5 s. */
  readonly timeout?: Duration.Input | undefined
}

export const attemptsMax = 64
export const callsMax = 65_536

/** The longest pause before a retry, as a multiple of the time that the conflict took. */
const retryFactors: Backoff.Pauses = { min: 8, max: 16 }
/** The longest pause between batches grows by `gain` times the time lost, and decays with each write. */
const rest = { gain: 8, decay: 0.75 }

const problems = {
  contended: `the update failed ${attemptsMax} times in a row, because other processes kept changing the same key; spread the load over more keys`,
  crowded: `${callsMax} calls are already waiting; check the cluster, or make fewer calls at once`,
  timedOut:
    "the cluster did not answer within `timeout`; check that a majority of its members are running",
  closed: "the store is closed; use it only while the layer that provides it is open"
} as const

/**
 * An update could not finish. If `reason` is `timedOut` or `closed`, the update may still have been applied.
 */
export class RecordUnavailable extends ReadableError.Tagged("RecordUnavailable")<{
  readonly reason: keyof typeof problems
}> {
  override get message(): string {
    return problems[this.reason]
  }
}

interface Call<S> {
  readonly step: Step<S, unknown>
  readonly resume: (result: Effect.Effect<unknown, UpdateFailure>) => void
  /** Set when the caller stops waiting. Later attempts of the batch then skip this call's step. */
  isAbandoned: boolean
}

interface Stored<S> {
  readonly writtenAtMillis: number
  readonly state: S
}

/** Returns the function that updates records. Also removes expired records, until the scope closes. */
export const make = Effect.fnUntraced(function* <S extends Expiring>({
  prefix,
  schema,
  timeout = "5 seconds"
}: Options<S>): Effect.fn.Return<Update<S>, never, KvStore | Scope.Scope> {
  const timeoutMillis = millisOf("timeout", timeout)
  const keys = KeyText.make(prefix)
  const isStorable = Schema.is(KeyText.schemaOf(prefix))
  const codec = SchemaBytes.make<Stored<S>>(
    Schema.Struct({ writtenAtMillis: Schema.Finite, state: schema }),
    `record under ${prefix}`
  )
  const expiryOf = (bytes: Uint8Array) =>
    Result.getOrUndefined(codec.decode(bytes))?.state.expiresAtMillis
  yield* Effect.forkScoped(RecordSweep.run(keys.prefix, expiryOf))
  const firstKey = yield* Deferred.make<Uint8Array>()
  // The sweep reports a lasting failure.
  yield* Deferred.await(firstKey).pipe(
    Effect.flatMap((from) => RecordSweep.removeNear({ prefix: keys.prefix, from }, expiryOf)),
    Effect.ignore,
    Effect.forkScoped
  )

  // Pauses must leave a call enough time for several attempts.
  const restMillisMax = Math.min(timeoutMillis / 5, 2_000)
  const commit = makeCommit(yield* KvStore, yield* Clock.Clock, codec, restMillisMax / 2)
  const join = yield* makeBatches(
    (key, batch: ReadonlyArray<Call<S>>) =>
      Effect.flatMap(
        Effect.fromResult(
          keys.encode(isStorable(key) || typeof key !== "string" ? key : digestOf(key))
        ),
        (bytes) => Effect.andThen(Deferred.succeed(firstKey, bytes), commit(bytes, batch))
      ),
    restMillisMax
  )
  return <A>(key: string, step: Step<S, A>) =>
    RunningClock.timeoutOrElse(join(key, step) as Effect.Effect<A, UpdateFailure>, {
      duration: timeoutMillis,
      orElse: () => unavailable("timedOut")
    })
})

/** Stands for a key that is too long, or is not well-formed. UTF-16 keeps lone surrogates apart. */
const digestOf = (key: string): string => `sha256:${hash("sha256", Buffer.from(key, "utf16le"))}`

/** Converts a duration option to milliseconds. Throws `RangeError` unless it is positive and finite. */
export function millisOf(option: string, duration: Duration.Input): number {
  const millis = Duration.toMillis(Duration.fromInputUnsafe(duration))
  if (millis > 0 && Number.isFinite(millis)) return millis
  throw new RangeError(
    `the option ${option} must be a positive, finite duration, such as 10 seconds`
  )
}

const unavailable = (reason: RecordUnavailable["reason"]) =>
  Effect.fail(new RecordUnavailable({ reason }))

const pauseUpTo = (millis: number): Effect.Effect<void> =>
  Effect.flatMap(Random.next, (random) => Effect.sleep(random * millis))

interface Committed {
  readonly results: ReadonlyArray<unknown>
  /** The time that conflicting writes took. The field is absent if the batch changed nothing. */
  readonly lostMillis?: number
}

/** Runs the steps of a batch and stores the new state. Returns one result for each call. */
type Commit<Key, S> = (
  key: Key,
  batch: ReadonlyArray<Call<S>>
) => Effect.Effect<Committed, UpdateFailure>

/** Commits one batch at a time for each key. The calls that arrive meanwhile form the next batch. */
const makeBatches = Effect.fnUntraced(function* <S>(
  commit: Commit<string, S>,
  restMillisMax: number
) {
  const waitingByKey = new Map<string, Array<Call<S>>>()
  const unsettled = new Set<Call<S>>()
  let isClosed = false
  // On close, fail the calls that still wait. By then, the fibers that commit batches have been interrupted.
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      isClosed = true
      for (const call of unsettled) call.resume(unavailable("closed"))
    })
  )
  const fork = yield* FiberSet.makeRuntime()

  const drain = Effect.fnUntraced(function* (key: string, waiting: Array<Call<S>>) {
    let restMillis = 0
    while (waiting.length > 0) {
      // Take the batch before `commit` reads the record. If a call could join the batch after that read, the
      // call might miss a write that had finished before the call began.
      const batch = waiting.splice(0)
      const exit = yield* Effect.exit(commit(key, batch))
      for (const [at, call] of batch.entries()) {
        unsettled.delete(call)
        call.resume(Exit.map(exit, ({ results }) => results[at]))
      }
      const lostMillis = Exit.isSuccess(exit) ? exit.value.lostMillis : undefined
      restMillis =
        lostMillis === undefined
          ? 0
          : Math.min(rest.decay * restMillis + rest.gain * lostMillis, restMillisMax)
      if (restMillis >= 1) yield* pauseUpTo(restMillis)
    }
    waitingByKey.delete(key)
  })

  return (key: string, step: Step<S, unknown>) =>
    Effect.callback<unknown, UpdateFailure>((resume) => {
      if (isClosed) return resume(unavailable("closed"))
      if (unsettled.size >= callsMax) return resume(unavailable("crowded"))
      const call: Call<S> = { step, resume, isAbandoned: false }
      unsettled.add(call)
      const waiting = waitingByKey.get(key)
      if (waiting === undefined) {
        const first = [call]
        waitingByKey.set(key, first)
        fork(drain(key, first))
      } else waiting.push(call)
      return Effect.sync(() => {
        call.isAbandoned = true
      })
    }).pipe(CallerGuard.ofEffect)
})

const makeCommit = <S extends Expiring>(
  store: KvStore["Service"],
  clock: Clock.Clock,
  codec: SchemaBytes.SchemaBytes<Stored<S>>,
  pauseMillisMax: number
): Commit<Uint8Array, S> =>
  Effect.fnUntraced(function* (key, batch) {
    let entry = yield* store.get(key)
    let lostMillis = 0
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const stored = entry && (yield* Effect.fromResult(codec.decode(entry.value)))
      const nowMillis = Math.max(clock.currentTimeMillisUnsafe(), stored?.writtenAtMillis ?? 0)
      const before = unlessExpired(stored?.state, nowMillis)
      const { results, state } = runSteps(batch, before, nowMillis)
      if (isDeepStrictEqual(state, before)) return { results }
      const write: Operation =
        state === undefined
          ? { _tag: "Delete", key }
          : { _tag: "Put", key, value: codec.encode({ writtenAtMillis: nowMillis, state }) }
      const startMillis = RunningClock.nowMillisUnsafe(clock)
      const { current, succeeded } = yield* KvSwap.attempt(store, {
        entry,
        write,
        transact: (txn) => store.txn(txn)
      })
      if (succeeded) return { results, lostMillis }
      const conflictMillis = RunningClock.nowMillisUnsafe(clock) - startMillis
      lostMillis += conflictMillis
      const pauseMillis = Math.min(
        conflictMillis * Backoff.millis(attempt, retryFactors),
        pauseMillisMax
      )
      // Every other retry is immediate. It needs no read, so it can overtake a process that writes nonstop.
      if (attempt % 2 === 1 || pauseMillis < 1) entry = yield* current ?? store.get(key)
      else entry = yield* Effect.andThen(pauseUpTo(pauseMillis), () => store.get(key))
    }
    return yield* unavailable("contended")
  })

function runSteps<S extends Expiring>(
  batch: ReadonlyArray<Call<S>>,
  before: S | undefined,
  nowMillis: number
) {
  let state = before
  const results = batch.map(({ isAbandoned, step }) => {
    if (isAbandoned) return undefined
    const [result, next] = step(state, nowMillis)
    state = unlessExpired(next, nowMillis)
    return result
  })
  return { results, state }
}

const unlessExpired = <S extends Expiring>(state: S | undefined, nowMillis: number) =>
  state !== undefined && state.expiresAtMillis > nowMillis ? state : undefined
