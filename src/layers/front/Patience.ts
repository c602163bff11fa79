/**
 * Rides out refusals that mean "not yet": a caller sees a pause, not an error (SPEC §9, §10, §13).
 *
 * Only refusals after which nothing is applied are retried, as `domain/api/FailureMeaning` has them, so
 * that no write can be applied twice. The exceptions are `untilKnown` and
 * `acrossLeaders`, for what is applied once however often it is proposed. Nor may a refusal hide that
 * an earlier attempt may be applied: whoever is told "nothing happened" asks for another one.
 * Proof: `test/layers/front/Patience.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as FailureMeaning from "../../domain/api/FailureMeaning.ts"
import { CutoverInFlight, RotationOutcomeUnknown } from "../../domain/encryption/Errors.ts"
import { NotLeader } from "../../domain/engine/Errors.ts"
import { QuiescenceBarrier } from "../../services/cutover/QuiescenceBarrier.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import * as RunningClock from "../RunningClock.ts"

type Passing = NonNullable<FailureMeaning.Meaning["passes"]>

/** What is said of a leader that is known, or of a node that was removed, does not pass by waiting here. */
const isWaitedFor = (error: unknown, ...kinds: ReadonlyArray<Passing>): boolean => {
  if (error instanceof NotLeader && (error.leader ?? error.detail) !== undefined) return false
  const { passes } = FailureMeaning.of(error as Failure)
  return passes !== undefined && kinds.includes(passes)
}

const isOpen = (error: unknown): boolean => FailureMeaning.isOpen(error as Failure)

interface Failure {
  readonly _tag: string
}

/** Of an answer, which else is bytes. */
const isFailure = (answer: unknown): answer is Failure => answer instanceof Error

const pauseMillisMax = 50
/** Attempts that only let others go first: a node in memory gets ready without time passing. */
const turnsMax = 32

const pause = (attempt: number): Effect.Effect<void> =>
  attempt < turnsMax
    ? Effect.yieldNow
    : Effect.sleep(Math.min(2 ** (attempt - turnsMax), pauseMillisMax))

/**
 * Until `NodeConfig.proposalTimeoutMillis` have passed, or a refusal does not pass: that is the answer,
 * unless an attempt was left open. Then it is what left it open; only a success is more than that.
 */
export const make = Effect.gen(function* () {
  const clock = yield* Clock.Clock
  const barrier = yield* QuiescenceBarrier
  const { proposalTimeoutMillis } = yield* NodeConfig
  const now = () => RunningClock.nowMillisUnsafe(clock)

  /** Returns when another attempt has a chance: at once when the barrier opens, else after a pause. */
  const chance = (refusal: unknown, attempt: number) => {
    const isHeldOff = refusal instanceof CutoverInFlight && barrier.state().isClosed
    return isHeldOff ? barrier.opened : pause(attempt)
  }

  const patiently =
    (isPending: (error: unknown) => boolean) =>
    <A, E, R>(request: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
      Effect.suspend(() => {
        const deadline = now() + proposalTimeoutMillis
        let open: E | undefined
        const from = (attempt: number): Effect.Effect<A, E, R> =>
          Effect.catch(request, (refusal) => {
            if (isPending(refusal) && isOpen(refusal)) open = refusal
            const remainingMillis = deadline - now()
            const isLast = !isPending(refusal) || remainingMillis <= 0
            if (isLast) return Effect.fail(open ?? refusal)
            return chance(refusal, attempt).pipe(
              Effect.timeoutOption(remainingMillis),
              Effect.andThen(from(attempt + 1))
            )
          })
        return from(0)
      })

  /** The same of many calls, each answered for itself: asks again for those that were refused so. */
  const eachPatiently =
    (isPending: (error: unknown) => boolean) =>
    <Call, Answer>(
      calls: ReadonlyArray<Call>,
      ask: (calls: ReadonlyArray<Call>) => Effect.Effect<ReadonlyArray<Answer>>
    ): Effect.Effect<ReadonlyArray<Answer>> =>
      Effect.suspend(() => {
        const deadline = now() + proposalTimeoutMillis
        const answers: Array<Answer> = []
        const from = (
          attempt: number,
          places: ReadonlyArray<number>
        ): Effect.Effect<ReadonlyArray<Answer>> =>
          Effect.flatMap(ask(places.map((place) => calls[place]!)), (answered) => {
            for (const [at, place] of places.entries()) answers[place] = answered[at]!
            const left = places.filter((place) => isPending(answers[place]))
            const remainingMillis = deadline - now()
            if (left.length === 0 || remainingMillis <= 0) return Effect.succeed(answers)
            return chance(answers[left[0]!], attempt).pipe(
              Effect.timeoutOption(remainingMillis),
              Effect.andThen(from(attempt + 1, left))
            )
          })
        return from(0, [...calls.keys()])
      })

  const passesWithCutover = (error: unknown) =>
    isWaitedFor(error, "cutover", "election") && !isOpen(error)

  return {
    /** Rides out an election and a cutover: for reads and writes. */
    duringCutover: patiently(passesWithCutover),
    eachDuringCutover: eachPatiently((answer) => isFailure(answer) && passesWithCutover(answer)),
    /** The same, and asks again what was not answered: only for what cannot be applied twice. */
    untilKnown: patiently(
      (error) =>
        isWaitedFor(error, "cutover", "election") || error instanceof RotationOutcomeUnknown
    ),
    /** The same without a cutover: another call of the kind is refused while one is in flight. */
    acrossLeaders: patiently((error) => isWaitedFor(error, "election")),
    /** Rides out an election only. */
    duringElection: patiently((error) => isWaitedFor(error, "election") && !isOpen(error))
  }
})
