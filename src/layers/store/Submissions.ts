/**
 * The caller's side of the coordinator: queues user requests, and waits for their answers until the write's
 * deadline (SPEC §9).
 *
 * A request that times out before the engine has appended it is withdrawn, and fails as "not applied".
 * A client's writes in a session end early if the leader is left behind, because the client can retry them.
 * A retry in a session takes over a request that is already appended, so its bytes cross a slow link once.
 * Proof: `test/layers/store/Coordinator.test.ts`, `CoordinatorRetries.test.ts`,
 * `test/layers/server/forwarding/WriteDeadline.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { Term } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as DiskWait from "../../domain/replication/engine/DiskWait.ts"
import { type NotLeader, ProposalTimedOut } from "../../domain/replication/engine/Errors.ts"
import type { GroupCommit } from "../../domain/replication/engine/GroupCommit.ts"
import type { SessionSequence } from "../../domain/replication/log/Request.ts"
import { Telemetry } from "../../services/base/Telemetry.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import * as ClientChoice from "../../services/server/ClientChoice.ts"
import type { ProposeFailure } from "../../services/store/Coordinator.ts"
import type { SharedTimeout } from "../base/runtime/SharedTimeout.ts"
import * as WriteDeadline from "../base/runtime/WriteDeadline.ts"
import type * as ProposalIntake from "./ProposalIntake.ts"
import type { AdmittedRequest, Answer, Answered, Submission } from "./ProposalIntake.ts"
import { currentContext, type SlowRequests } from "./SlowRequests.ts"

type Intake = Effect.Success<ReturnType<typeof ProposalIntake.make>>

export interface Parts extends Pick<Intake, "admit" | "leave"> {
  readonly group: GroupCommit<AdmittedRequest>
  readonly wake: () => void
  readonly wakeForFrame: () => void
  readonly slow: SlowRequests
  readonly timeoutOrElse: SharedTimeout
}

export interface Submissions {
  readonly propose: (submission: Submission) => Effect.Effect<Answer, ProposeFailure>
  /** Queues all requests at once, and returns when every request has its answer. */
  readonly proposeAll: (all: ReadonlyArray<Submission>) => Effect.Effect<ReadonlyArray<Answered>>
}

export const make = Effect.fnUntraced(function* (
  parts: Parts
): Effect.fn.Return<Submissions, never, NodeConfig | RaftEngine | Telemetry> {
  const { admit, group, leave, slow, timeoutOrElse } = parts
  const { counters } = yield* Telemetry
  const { leftBehind } = yield* RaftEngine
  const { proposalTimeoutMillis } = yield* NodeConfig
  /** The appended writes of sessions that have neither a caller nor an outcome yet. */
  const orphans = new Map<string, AdmittedRequest>()
  const addOrphan = (request: AdmittedRequest, session: SessionSequence) => {
    const key = keyOf(session, request.term)
    orphans.set(key, request)
    request.resume = () => void orphans.delete(key)
  }
  const takeOrphan = ({ session, term }: AdmittedRequest): AdmittedRequest | undefined => {
    if (orphans.size === 0 || session === undefined) return undefined
    const key = keyOf(session, term)
    const orphan = orphans.get(key)
    orphans.delete(key)
    return orphan
  }
  /** Queues a request, or answers it at once if it is refused. */
  const take = (
    submission: Submission,
    caller: Pick<AdmittedRequest, "context" | "deadline" | "resume" | "startedAt">
  ): AdmittedRequest | undefined => {
    const { context, deadline, resume, startedAt } = caller
    const term = admit(submission)
    if (typeof term !== "number") {
      counters.refused(term._tag)
      resume(Result.fail(term))
      return undefined
    }
    const queued: AdmittedRequest = {
      ...submission,
      term,
      resume,
      deadline,
      stage: "waiting",
      startedAt,
      context,
      timeline: undefined,
      isAbandoned: false
    }
    const orphan = takeOrphan(queued)
    if (orphan === undefined) {
      group.add(queued)
      return queued
    }
    leave([queued])
    orphan.resume = resume
    return orphan
  }
  /** Runs when the caller stops waiting. A request that is in a batch leaves at the engine's turn. */
  const withdraw = (queued: AdmittedRequest | undefined, isAnswered: boolean) => {
    if (queued === undefined) return
    slow.abandoned(queued)
    if (queued.stage === "waiting") queued.stage = "withdrawn"
    else if (queued.session !== undefined && !isAnswered) addOrphan(queued, queued.session)
    if (!group.withdraw(queued)) return
    counters.proposals.withdrawn += 1
    leave([queued])
  }
  const submit = (all: ReadonlyArray<Submission>, wake: () => void) =>
    Effect.withFiber((fiber): Effect.Effect<ReadonlyArray<Answered>> => {
      all.forEach(requireEncodable)
      const deadline = WriteDeadline.of(fiber, proposalTimeoutMillis)
      const answers: Array<Answered | undefined> = all.map(() => undefined)
      let queued: ReadonlyArray<AdmittedRequest | undefined> = []
      const wait = Effect.callback<ReadonlyArray<Answered>>((end) => {
        let remainingCount = all.length
        const startedAt = slow.nowMillis()
        queued = all.map((submission, position) => {
          const resume = (answer: Answered) => {
            answers[position] = answer
            if (--remainingCount === 0) end(Effect.succeed(answers as Array<Answered>))
          }
          // Trace only the last write. It finishes last, so its tracing span covers the whole call.
          const context = position === all.length - 1 ? currentContext() : undefined
          return take(submission, { context, deadline, resume, startedAt })
        })
        // Queue all requests before waking the loop, because the loop forms a batch as soon as it wakes.
        if (remainingCount > 0) wake()
        return Effect.sync(() => {
          for (const [at, each] of queued.entries()) withdraw(each, answers[at] !== undefined)
        })
      })
      const giveUp = (timeoutMillis: number, refusal: NotLeader) => {
        const unknown = Result.fail(new ProposalTimedOut({ timeoutMillis }))
        const late = Result.fail(refusal)
        counters.proposalTimeouts += answers.filter((answer) => answer === undefined).length
        return answers.map(
          (answer, at) => answer ?? (queued[at]?.stage === "appended" ? unknown : late)
        )
      }
      const timedOut = () => Effect.succeed(giveUp(deadline.timeoutMillis, deadline.failure()))
      const canRetry =
        ClientChoice.canLeave(fiber) && all.every(({ session }) => session !== undefined)
      const waitOrLeave = canRetry
        ? Effect.map(Effect.raceFirst(wait, leftBehind), (outcome) =>
            typeof outcome === "string"
              ? giveUp(
                  Math.round(deadline.timeoutMillis - deadline.remainingMillis()),
                  DiskWait.refusalOf(outcome)
                )
              : outcome
          )
        : wait
      return timeoutOrElse(waitOrLeave, timedOut, deadline.remainingMillis())
    })
  return {
    propose: (submission) =>
      Effect.flatMap(submit([submission], parts.wake), ([answer]) => Effect.fromResult(answer!)),
    proposeAll: (all) => (all.length === 0 ? Effect.succeed([]) : submit(all, parts.wakeForFrame))
  }
})

/** An entry of an earlier term may never be committed, so only a retry in the same term finds it. */
const keyOf = ({ sequence, sessionId }: SessionSequence, term: Term): string =>
  `${term} ${sessionId} ${sequence}`

/** Throws in the caller's fiber what encoding would throw in the coordinator's loop, and so halt the node. */
function requireEncodable({ request, session }: Submission): void {
  invariant(ArrayBuffer.isView(request), "a request must be bytes")
  if (session === undefined) return
  const { sequence, sessionId } = session
  invariant(
    typeof sessionId === "string" &&
      sessionIdPattern.test(sessionId) &&
      Number.isSafeInteger(sequence) &&
      sequence >= 0,
    "a session must have an id of 32 hex digits, and a whole sequence number"
  )
}

const sessionIdPattern = /^[0-9a-f]{32}$/i
