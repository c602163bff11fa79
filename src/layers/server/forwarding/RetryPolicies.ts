/**
 * Retries requests that were rejected only temporarily, so that the caller sees a pause instead of an error
 * (SPEC §9, §10, §13).
 *
 * A request is retried only if `domain/server/api/FailureMeaning` says that nothing was applied, so no write
 * is applied twice. The exceptions are `untilKnown` and `acrossLeaders`. They also retry unknown outcomes, so
 * use them only for idempotent requests.
 *
 * Suppose that one attempt may have been applied, and its retry is rejected. The caller then gets the first
 * attempt's error, which says that the outcome is unknown. The retry's rejection would wrongly suggest that
 * nothing was applied.
 * Proof: `test/layers/server/forwarding/RetryPolicies.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Backoff from "../../../domain/Backoff.ts"
import { CutoverInFlight, RotationOutcomeUnknown } from "../../../domain/encryption/Errors.ts"
import { NotLeader } from "../../../domain/replication/engine/Errors.ts"
import * as FailureMeaning from "../../../domain/server/api/FailureMeaning.ts"
import * as TimeoutHeader from "../../../domain/server/api/TimeoutHeader.ts"
import { QuiescenceBarrier } from "../../../services/encryption/QuiescenceBarrier.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import * as WriteDeadline from "../../base/runtime/WriteDeadline.ts"
import * as AbsentVoters from "./AbsentVoters.ts"

type Passing = NonNullable<FailureMeaning.Meaning["passes"]>

/**
 * Whether the error is temporary, and its cause is listed in `kinds`.
 *
 * `NotLeader` is temporary only during an election. If a `NotLeader` identifies the leader or says that this
 * node was removed, waiting would not help, so the result is false.
 */
const isTemporary = (error: unknown, ...kinds: ReadonlyArray<Passing>): boolean => {
  if (error instanceof NotLeader && (error.leader ?? error.detail) !== undefined) return false
  const { passes } = FailureMeaning.of(error as Failure)
  return passes !== undefined && kinds.includes(passes)
}

const isOpen = (error: unknown): boolean => FailureMeaning.isOutcomeUnknown(error as Failure)

/**
 * Whether a retry was late only because the earlier attempts had used the time. Its failure then says nothing
 * about the cause. `beganMillis` is the time that remained when the retry began. A retry needs the time for
 * the way to the leader and back, and as much again at the leader.
 */
const hadNoTime = (
  answer: unknown,
  deadline: WriteDeadline.WriteDeadline,
  beganMillis: number
): boolean =>
  FailureMeaning.isLate(answer) &&
  beganMillis < 2 * TimeoutHeader.travelMillisOf(deadline.timeoutMillis)

interface Failure {
  readonly _tag: string
}

/** The answer to one call in a batch (`KvFrame`) is either bytes or an error. */
const isFailure = (answer: unknown): answer is Failure => answer instanceof Error

const pauseMillis = { min: 1, max: 50 }
/**
 * The number of retries that only yield to other fibers. Later retries sleep. The first retries avoid
 * sleeping because an in-memory node may run on a test clock, where a sleep might never end.
 */
const yieldsMax = 32

const pause = (attempt: number): Effect.Effect<void> =>
  attempt < yieldsMax
    ? Effect.yieldNow
    : Effect.sleep(Backoff.millis(attempt - yieldsMax, pauseMillis))

/**
 * How many requests poll for the end of an election. Thousands of them would fill the thread, and so delay
 * the election. The others form a crowd, which waits until a retry gets through.
 */
const pollersMax = 32
/** The pollers may all give up. So the crowd as a whole also retries about this often. */
const crowdGapMillis = 5

/** Builds the pause of the requests that wait for an election, and the effect that ends it for the crowd. */
const makeElectionPause = Effect.map(Latch.make(), (crowd) => {
  const counts = { pollers: 0, crowd: 0 }
  return {
    wakeCrowd: crowd.release,
    electionPause: (attempt: number): Effect.Effect<unknown> =>
      Effect.uninterruptibleMask((restore) => {
        const group = counts.pollers < pollersMax ? "pollers" : "crowd"
        counts[group] += 1
        const wait: Effect.Effect<unknown> =
          group === "pollers"
            ? pause(attempt)
            : Effect.timeoutOption(crowd.await, pauseMillis.max + counts.crowd * crowdGapMillis)
        return Effect.ensuring(
          restore(wait),
          Effect.sync(() => counts[group]--)
        )
      })
  }
})

/**
 * Returns the retry policies. Each policy gives up on a permanent rejection, or at the write's deadline. Any
 * other request gets `NodeConfig.proposalTimeoutMillis`. The policy then fails with the last real rejection.
 * If an earlier attempt had an unknown outcome, the policy fails with that attempt's error instead.
 */
export const make = Effect.gen(function* () {
  const barrier = yield* QuiescenceBarrier
  const { proposalTimeoutMillis } = yield* NodeConfig
  const withAbsent = yield* AbsentVoters.make
  const { electionPause, wakeCrowd } = yield* makeElectionPause

  /**
   * Waits before a retry. The wait is brief, unless a cutover has blocked the request. In that case, the wait
   * lasts until writes resume.
   */
  const awaitRetry = (refusal: unknown, attempt: number) => {
    const isHeldOff = refusal instanceof CutoverInFlight && barrier.state().isClosed
    if (isHeldOff) return barrier.opened
    return isTemporary(refusal, "election") ? electionPause(attempt) : pause(attempt)
  }
  /** Returns the outcome of an attempt that needs no retry. */
  const settle = <A, E>(outcome: Effect.Effect<A, E>, attempt: number): Effect.Effect<A, E> =>
    attempt === 0 ? outcome : Effect.andThen(wakeCrowd, outcome)

  const retryWhile =
    (isPending: (error: unknown) => boolean) =>
    <A, E, R>(request: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
      Effect.withFiber((fiber) => {
        const deadline = WriteDeadline.of(fiber, proposalTimeoutMillis)
        let unknownOutcome: E | undefined
        const attemptFrom = (
          attempt: number,
          earlier?: E,
          beganMillis = 0
        ): Effect.Effect<A, E, R> =>
          Effect.catch(attempt === 0 ? request : Effect.tap(request, wakeCrowd), (refusal) => {
            if (earlier !== undefined && hadNoTime(refusal, deadline, beganMillis))
              return Effect.fail(unknownOutcome ?? withAbsent(earlier))
            if (isPending(refusal) && isOpen(refusal)) unknownOutcome = refusal
            const remainingMillis = deadline.remainingMillis()
            if (!isPending(refusal)) return settle(Effect.fail(unknownOutcome ?? refusal), attempt)
            if (remainingMillis === 0) return Effect.fail(unknownOutcome ?? withAbsent(refusal))
            return awaitRetry(refusal, attempt).pipe(
              Effect.timeoutOption(remainingMillis),
              Effect.flatMap(() => attemptFrom(attempt + 1, refusal, deadline.remainingMillis()))
            )
          })
        return attemptFrom(0)
      })

  /**
   * Like `retryWhile`, for a batch in which each call has its own answer. Only the rejected calls are sent
   * again. A call that waits for the expiry of keys must not hold up the answers of other calls, so the
   * client retries it unless all calls wait.
   */
  const retryEachWhile =
    (isPending: (error: unknown) => boolean) =>
    <Call, Answer>(
      calls: ReadonlyArray<Call>,
      ask: (calls: ReadonlyArray<Call>) => Effect.Effect<ReadonlyArray<Answer>>
    ): Effect.Effect<ReadonlyArray<Answer>> =>
      Effect.withFiber((fiber) => {
        const deadline = WriteDeadline.of(fiber, proposalTimeoutMillis)
        const answers: Array<Answer> = []
        const attemptFrom = (
          attempt: number,
          places: ReadonlyArray<number>,
          beganMillis = 0
        ): Effect.Effect<ReadonlyArray<Answer>> =>
          Effect.flatMap(ask(places.map((place) => calls[place]!)), (results) => {
            if (attempt === 0 && !results.some(isPending)) return Effect.succeed(results)
            let isOver = false
            for (const [at, place] of places.entries()) {
              if (attempt > 0 && hadNoTime(results[at], deadline, beganMillis)) isOver = true
              else answers[place] = results[at]!
            }
            const isWhole = answers.every(isPending)
            const pending = places.filter(
              (place) =>
                isPending(answers[place]) && (isWhole || !FailureMeaning.isOfExpiry(answers[place]))
            )
            const remainingMillis = deadline.remainingMillis()
            if (pending.length === 0) return settle(Effect.succeed(answers), attempt)
            if (isOver || remainingMillis === 0) {
              const explained = new Map(
                [...new Set(answers)].map((each) => [each, withAbsent(each)])
              )
              return Effect.succeed(answers.map((each) => explained.get(each)!))
            }
            return awaitRetry(answers[pending[0]!], attempt).pipe(
              Effect.timeoutOption(remainingMillis),
              Effect.flatMap(() => attemptFrom(attempt + 1, pending, deadline.remainingMillis()))
            )
          })
        return attemptFrom(
          0,
          calls.map((_, place) => place)
        )
      })

  const passesWithCutover = (error: unknown) =>
    isTemporary(error, "cutover", "election", "expiry") && !isOpen(error)

  return {
    /** Retries while an election or a cutover is in progress. Reads and writes use this policy. */
    duringCutover: retryWhile(passesWithCutover),
    eachDuringCutover: retryEachWhile((answer) => isFailure(answer) && passesWithCutover(answer)),
    /**
     * Like `duringCutover`, but also retries after an unknown outcome. Use it only for idempotent requests.
     */
    untilKnown: retryWhile(
      (error) =>
        isTemporary(error, "cutover", "election") || error instanceof RotationOutcomeUnknown
    ),
    /** Like `untilKnown`, but does not retry a request that was rejected because of a cutover. */
    acrossLeaders: retryWhile((error) => isTemporary(error, "election")),
    /** Retries only while an election is in progress. */
    duringElection: retryWhile((error) => isTemporary(error, "election") && !isOpen(error))
  }
})
