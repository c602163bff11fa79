/**
 * Who comes into the queue of user requests: by the leader, free space and the barrier (SPEC §9).
 *
 * What must never happen: a request counted in flight and never settled. Proof:
 * `test/layers/requests/Coordinator.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Result from "effect/Result"
import { CutoverInFlight } from "../../domain/encryption/Errors.ts"
import {
  NodeStopped,
  NotLeader,
  type SpaceLow,
  TooManyProposals
} from "../../domain/engine/Errors.ts"
import type { GroupCommit, Waiting } from "../../domain/engine/GroupCommit.ts"
import type { AppliedOutcome, RequestOutcome } from "../../domain/engine/Outcome.ts"
import type { Term } from "../../domain/Ids.ts"
import type { SessionSequence } from "../../domain/log/Request.ts"
import { QuiescenceBarrier } from "../../services/cutover/QuiescenceBarrier.ts"
import { type ProposeRejection, RaftEngine } from "../../services/engine/RaftEngine.ts"
import type { ProposeFailure } from "../../services/requests/Coordinator.ts"
import { FreeSpace } from "../../services/storage/FreeSpace.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"
import type { Timed } from "./SlowRequests.ts"
import { SpaceReport } from "./SpaceReport.ts"

const tagsOfOne = [
  ...["SessionOpened", "SessionsExpired"],
  ...["HistoryKept", "LeaseGranted", "LeasesEnded"]
] as const

/** What becomes of a request that is an entry of its own. */
export type OutcomeOfOne = Extract<AppliedOutcome, { readonly _tag: (typeof tagsOfOne)[number] }>
export const isOfOne = (outcome: AppliedOutcome): outcome is OutcomeOfOne =>
  (tagsOfOne as ReadonlyArray<string>).includes(outcome._tag)

/** What applying it did, for one caller. */
export type Answer = RequestOutcome | OutcomeOfOne

/** A user request. One that is alone is a payload already. */
export type Asked = Omit<TakenIn, "term" | "resume" | keyof Timed>

/** One that was taken in, with its caller. */
export interface TakenIn extends Waiting, Timed {
  readonly session: SessionSequence | undefined
  /** The term in which it was decided, if it counts in no other. */
  readonly inTerm?: Term | undefined
  readonly resume: (answer: Answered) => void
}

export type Answered = Result.Result<Answer, ProposeFailure>

export const shuttingDown = "it is shutting down"

/** A write of a session leaves its answer in the state. */
const recordedBytesOf = ({ answerBytesMax, session }: Asked): number =>
  session === undefined ? 0 : answerBytesMax

/** Who comes in, and what becomes free when they leave. */
export const make = Effect.fnUntraced(function* (group: GroupCommit<TakenIn>) {
  const barrier = yield* QuiescenceBarrier
  const engine = yield* RaftEngine
  const space = yield* FreeSpace
  const report = new SpaceReport(space, yield* Telemetry)
  let isShut = false
  return {
    shut: (): void => {
      isShut = true
    },
    /** The term the request is counted in, or why it is not taken in. */
    takeIn: (asked: Asked): Term | ProposeRejection | SpaceLow => {
      const { request } = asked
      const recordedBytes = recordedBytesOf(asked)
      if (isShut) return new NodeStopped({ reason: shuttingDown })
      const intake = engine.intake()
      if (intake._tag === "Shut") return intake.reason
      if ((asked.inTerm ?? intake.term) !== intake.term) return new NotLeader({ leader: undefined })
      if (!group.hasRoomFor(request.length)) {
        return new TooManyProposals({ pendingCount: group.count, pendingBytes: group.pendingBytes })
      }
      const low = space.reserve(request.length, recordedBytes)
      if (low !== undefined) {
        report.refused(low)
        return low
      }
      report.takenIn()
      const { term } = intake
      if (barrier.letIn({ source: "user", term })) return term
      space.release(request.length, recordedBytes)
      return new CutoverInFlight({})
    },
    /** Of one term: applied, failed for certain, or withdrawn. */
    leave: (requests: ReadonlyArray<TakenIn>): void => {
      barrier.settle({ count: requests.length, term: requests[0]!.term })
      for (const each of requests) space.release(each.request.length, recordedBytesOf(each))
    }
  }
})
