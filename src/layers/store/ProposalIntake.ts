/**
 * Admits user requests to the queue, after checking leadership, queue size, free space and the cutover's
 * `QuiescenceBarrier`.
 *
 * Every admitted request must eventually be released with `leave` (SPEC §9).
 * Proof: `test/layers/store/Coordinator.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Result from "effect/Result"
import { CutoverInFlight } from "../../domain/encryption/Errors.ts"
import type { Term } from "../../domain/Ids.ts"
import {
  NodeStopped,
  NotLeader,
  SpaceLow,
  TooManyProposals
} from "../../domain/replication/engine/Errors.ts"
import type { GroupCommit, Waiting } from "../../domain/replication/engine/GroupCommit.ts"
import type { AppliedOutcome, RequestOutcome } from "../../domain/replication/engine/Outcome.ts"
import { isAmple } from "../../domain/replication/engine/SpaceBudget.ts"
import type { SessionSequence } from "../../domain/replication/log/Request.ts"
import { Telemetry } from "../../services/base/Telemetry.ts"
import { QuiescenceBarrier } from "../../services/encryption/QuiescenceBarrier.ts"
import { type ProposeRejection, RaftEngine } from "../../services/replication/RaftEngine.ts"
import { FreeSpace } from "../../services/storage/FreeSpace.ts"
import type { ProposeFailure } from "../../services/store/Coordinator.ts"
import type { WriteDeadline } from "../base/runtime/WriteDeadline.ts"
import type { Timed } from "./SlowRequests.ts"

const tagsOfOne = [
  ...["SessionOpened", "SessionsExpired"],
  ...["HistoryKept", "KeysExpired", "LeaseGranted", "LeasesEnded", "RevisionRaised"]
] as const

/** The outcome of a request that has an entry of its own. */
export type OutcomeOfOne = Extract<AppliedOutcome, { readonly _tag: (typeof tagsOfOne)[number] }>
export const isOfOne = (outcome: AppliedOutcome): outcome is OutcomeOfOne =>
  (tagsOfOne as ReadonlyArray<string>).includes(outcome._tag)

/** The result of an applied entry for one caller. */
export type Answer = RequestOutcome | OutcomeOfOne

/**
 * A user request before it is admitted. If `isAlone` is set, the request is not batched with others, and
 * `request` is already encoded as the payload of a whole entry.
 */
export type Submission = Omit<
  AdmittedRequest,
  "term" | "resume" | "deadline" | "stage" | keyof Timed
>

/** An admitted request, with the callback of its caller. */
export interface AdmittedRequest extends Waiting, Timed {
  readonly session: SessionSequence | undefined
  /** If set, the request is valid only in this term, and is refused in any other term. */
  readonly inTerm?: Term | undefined
  /** True if the request is needed to free space, so it may go below `freeBytesMin`. */
  readonly isFreeing: boolean
  /** True if the request deletes expired keys. Reads wait for that, so it passes even a deleted log. */
  readonly isExpiry?: boolean
  /** A retry replaces this callback when it takes over a request whose caller has left. */
  resume: (answer: Answered) => void
  readonly deadline: WriteDeadline
  /** Until the engine appends the request, its caller can withdraw it. */
  stage: "waiting" | "withdrawn" | "appended"
}

export type Answered = Result.Result<Answer, ProposeFailure>

export const shuttingDown = "it is shutting down"

/**
 * Returns the disk space needed to store a write's answer. An answer is stored only if the write belongs to a
 * session.
 */
const recordedBytesOf = ({ answerBytesMax, session }: Submission): number =>
  session === undefined ? 0 : answerBytesMax

/**
 * Builds `admit`, which admits a request and reserves disk space for it, and `leave`, which frees that
 * space.
 */
export const make = Effect.fnUntraced(function* (group: GroupCommit<AdmittedRequest>) {
  const barrier = yield* QuiescenceBarrier
  const engine = yield* RaftEngine
  const space = yield* FreeSpace
  const { counters, report } = yield* Telemetry
  let isShut = false
  /**
   * The required minimum of free space. It is set when a write is refused for lack of space. It is cleared
   * when a write is accepted and there is ample space again.
   */
  let freeBytesMin: number | undefined
  /**
   * Logs one event when the node starts to refuse requests for lack of disk space, and another when there is
   * enough space again. The second event is logged only when the free space is well above the limit. Without
   * that margin, free space that hovers at the limit would cause an event for every request.
   * Proof: `test/layers/base/telemetry/NodeEvents.test.ts`.
   */
  const reportSpace = (refusal: SpaceLow | undefined): void => {
    if (refusal !== undefined && freeBytesMin === undefined) {
      freeBytesMin = refusal.freeBytesMin
      report({ _tag: "SpaceBelowMark", freeBytes: space.freeBytes(), freeBytesMin })
    }
    if (refusal !== undefined || freeBytesMin === undefined) return
    const freeBytes = space.freeBytes()
    if (!isAmple(freeBytes, { freeBytesMin })) return
    report({ _tag: "SpaceAboveMark", freeBytes, freeBytesMin })
    freeBytesMin = undefined
  }
  return {
    shut: (): void => {
      isShut = true
    },
    /** Admits the request and returns the current term, or returns the reason for refusing the request. */
    admit: (submission: Submission): Term | ProposeRejection | SpaceLow => {
      const { request } = submission
      const recordedBytes = recordedBytesOf(submission)
      if (isShut) return new NodeStopped({ reason: shuttingDown })
      const intake = engine.intake()
      if (intake._tag === "Shut") return intake.reason
      if ((submission.inTerm ?? intake.term) !== intake.term)
        return new NotLeader({ leader: undefined })
      if (!group.hasRoomFor(request.length)) {
        return new TooManyProposals({ pendingCount: group.count, pendingBytes: group.pendingBytes })
      }
      if (counters.isLogDeleted && submission.isExpiry !== true)
        return new SpaceLow({ freeBytes: 0, freeBytesMin: 0, isLogDeleted: true })
      const refusal = space.reserve(request.length, recordedBytes, submission.isFreeing)
      reportSpace(refusal)
      if (refusal !== undefined) return refusal
      const { term } = intake
      if (barrier.letIn({ source: "user", term })) return term
      space.release(request.length, recordedBytes)
      return new CutoverInFlight({})
    },
    /** Releases requests that have ended: applied, failed or withdrawn. All must be from the same term. */
    leave: (requests: ReadonlyArray<AdmittedRequest>): void => {
      barrier.settle({ count: requests.length, term: requests[0]!.term })
      for (const each of requests) space.release(each.request.length, recordedBytesOf(each))
    }
  }
})
