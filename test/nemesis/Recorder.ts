/**
 * Records the calls of an episode's clients and their results, with times from one clock.
 *
 * A write that may still be applied is never recorded as refused, and an answer is never recorded with too
 * early a time. A failed read counts as refused, so the checker ignores it.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as FailureMeaning from "../../src/domain/server/api/FailureMeaning.ts"
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"
import type { Answer, Asked, Call, End } from "./History.ts"
import * as Planted from "./Planted.ts"

const { proposalTimeoutMillis: nodeTimeoutMillis } = NodeConfigLive.defaults

/** The `reason` of a call that has not ended. */
export const inFlight = "in flight"

interface Failure {
  readonly _tag: string
  readonly message: string
}

/** A failure that a client received and then retried. */
export interface FailedAttempt {
  readonly client: string
  /** Has the same format as the `reason` of an `End`. */
  readonly reason: string
}

/** Mutable. */
export class Recorder {
  readonly calls: Array<Call> = []
  readonly failures = new Map<string, number>()
  /** The failures that retrying clients received, which do not appear in `calls`. */
  readonly failedAttempts: Array<FailedAttempt> = []
  /** The number of calls answered so far. */
  answered = 0
  private readonly planted: Planted.Lie
  private readonly now: () => number

  /** `now` is the clock that all clients share, in milliseconds. */
  constructor(planted?: Planted.PlantedLie, now = () => performance.now()) {
    this.planted = Planted.lie(planted)
    this.now = now
  }

  /** Runs the call and records how it ended. `answer` is `undefined` if the call failed. */
  run<E extends Failure>(
    request: Asked,
    call: Effect.Effect<Answer, E>
  ): Effect.Effect<{ readonly answer: Answer | undefined; readonly isUnknown: boolean }> {
    return Effect.gen({ self: this }, function* () {
      const invokedAt = this.now()
      // Record the outcome as unknown first, so that it stays unknown if this fiber is interrupted.
      const at = this.calls.length
      this.calls.push({ ...request, invokedAt, end: { _tag: "Unknown", reason: inFlight } })
      const exit = yield* Effect.exit(this.planted.insteadOf(request, this.calls) ?? call)
      const end: End = Exit.isSuccess(exit)
        ? {
            _tag: "Answered",
            at: this.now(),
            answer: this.planted.told(request, exit.value, this.calls)
          }
        : this.recordFailure(request, exit.cause)
      this.calls[at] = { ...request, invokedAt, end }
      if (end._tag === "Answered") this.answered += 1
      return {
        answer: end._tag === "Answered" ? end.answer : undefined,
        isUnknown: end._tag === "Unknown"
      }
    })
  }

  /**
   * Records a failure that the client retried during its latest call. Ignores it if the call has outlasted
   * the node's proposal time-out, after which the node may return any error.
   */
  rodeOut(client: string, { _tag, message }: Failure): void {
    const invokedAt = this.calls.findLast((call) => call.client === client)?.invokedAt
    if (invokedAt !== undefined && this.now() - invokedAt >= nodeTimeoutMillis) return
    this.failedAttempts.push({ client, reason: `${_tag}: ${message}` })
  }

  private recordFailure({ writes }: Asked, cause: Cause.Cause<Failure>): End {
    const failure = Cause.squash(cause) as Partial<Failure>
    const tag = failure._tag ?? "Interrupted"
    this.failures.set(tag, (this.failures.get(tag) ?? 0) + 1)
    const reason = `${tag}: ${failure.message ?? ""}`
    const isOpen = writes.length > 0 && FailureMeaning.isOutcomeUnknown({ _tag: tag })
    return isOpen ? { _tag: "Unknown", reason } : { _tag: "Refused", reason }
  }
}
