/**
 * Commits user requests in batches (SPEC §9). A request is refused if disk space is low, or if the
 * `QuiescenceBarrier` has paused writes for a cutover. The barrier also counts the requests in progress, so
 * that a cutover can wait for them.
 *
 * A batch keeps its requests in order of arrival. Each batch becomes one log entry, so its requests share one
 * encryption. The batches of a sync group are one proposal, so they share one disk sync and keep their
 * order. Each caller gets the result of its own request.
 * Proof: `test/layers/store/Coordinator.test.ts`, `CoordinatorClosing.test.ts`,
 * `CoordinatorSyncGroups.test.ts`, `CoordinatorBursts.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import type { ProposalFate } from "../../domain/base/telemetry/Counters.ts"
import * as KeyDates from "../../domain/encryption/KeyDates.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as Limits from "../../domain/Limits.ts"
import * as Level from "../../domain/membership/level/Level.ts"
import { NodeStopped, ProposalTimedOut } from "../../domain/replication/engine/Errors.ts"
import { GroupCommit, type SyncGroup } from "../../domain/replication/engine/GroupCommit.ts"
import type {
  AppliedOutcome,
  RequestOutcome,
  SessionRefusal
} from "../../domain/replication/engine/Outcome.ts"
import type { ProposalEvent } from "../../domain/replication/engine/PendingProposals.ts"
import * as Weight from "../../domain/replication/engine/Weight.ts"
import * as Payload from "../../domain/replication/log/Payload.ts"
import { isSequence, type SessionSequence } from "../../domain/replication/log/Request.ts"
import {
  SequenceForgotten,
  SequenceOutOfRange,
  SessionUnknown
} from "../../domain/store/session/Errors.ts"
import { Telemetry } from "../../services/base/Telemetry.ts"
import { WrapFlag } from "../../services/encryption/WrapFlag.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import {
  type ProposedEntry,
  type ProposeRejection,
  RaftEngine
} from "../../services/replication/RaftEngine.ts"
import {
  Coordinator,
  type ProposeFailure,
  type RequestTraits
} from "../../services/store/Coordinator.ts"
import * as Periodic from "../base/runtime/Periodic.ts"
import * as SharedTimeout from "../base/runtime/SharedTimeout.ts"
import type { WriteDeadline } from "../base/runtime/WriteDeadline.ts"
import { failureOf, makeAdminister, type Unapplied } from "./AdminProposals.ts"
import type {
  AdmittedRequest,
  Answer,
  Answered,
  OutcomeOfOne,
  Submission
} from "./ProposalIntake.ts"
import * as ProposalIntake from "./ProposalIntake.ts"
import { SlowRequests } from "./SlowRequests.ts"
import * as Submissions from "./Submissions.ts"

const { batchAnswerBytesMax } = Limits

const make = Effect.gen(function* () {
  const config = yield* NodeConfig
  const timeoutMillis = config.proposalTimeoutMillis
  const timeoutOrElse = yield* SharedTimeout.make(timeoutMillis)
  const { propose, proposeAll } = yield* makePropose(timeoutOrElse)
  const administer = yield* makeAdminister
  const { counters } = yield* Telemetry
  const withTimeout = <A>(answer: Effect.Effect<A, ProposeFailure>) =>
    timeoutOrElse(answer, () => {
      counters.proposalTimeouts += 1
      return Effect.fail(new ProposalTimedOut({ timeoutMillis }))
    })
  const alone = { session: undefined, answerBytesMax: 0, isAlone: true } as const
  /** Proposes a request that needs a log entry of its own. A client needs a session even to delete. */
  const proposeAlone = <Tag extends OutcomeOfOne["_tag"]>(
    payload: Payload.Payload,
    tag: Tag,
    { inTerm, weigh }: Pick<Submission, "inTerm" | "weigh"> = {}
  ) =>
    Effect.map(
      propose({
        request: Payload.encode(payload),
        ...alone,
        inTerm,
        weigh,
        isFreeing: payload._tag !== "GrantLease",
        isExpiry: payload._tag === "Expire"
      }),
      (answer) => expectOutcome(answer, tag)
    )
  const administerAs = <Tag extends AppliedOutcome["_tag"]>(
    request: Parameters<typeof administer>,
    tag: Tag
  ) => Effect.map(withTimeout(administer(...request)), (outcome) => expectOutcome(outcome, tag))
  return Coordinator.of({
    propose: (request) => Effect.map(propose(submissionOf(request, undefined)), resultOf),
    proposeAll: (writes, traitsOf) =>
      Effect.suspend(() => {
        const submissions = writes.map((write) =>
          submissionOf(write.content, write.session, traitsOf?.(write))
        )
        return Effect.map(proposeAll(submissions), (answers) => answers.map(outcomeOf))
      }),
    proposeOnce: (request, write) =>
      isSequence(write.sequence)
        ? Effect.flatMap(propose(submissionOf(request, write)), (answer) =>
            isRefusal(answer) ? Effect.fail(answer) : Effect.succeed(resultOf(answer))
          )
        : Effect.fail(new SequenceOutOfRange({ sequence: write.sequence })),
    openSession: (sessionId) =>
      Effect.flatMap(
        proposeAlone({ _tag: "OpenSession", sessionId }, "SessionOpened"),
        ({ outcome }) => (outcome._tag === "Refused" ? Effect.fail(outcome.refusal) : Effect.void)
      ),
    expireSessions: (sessions) =>
      Effect.map(
        proposeAlone({ _tag: "ExpireSessions", sessions }, "SessionsExpired", {
          weigh: () => Weight.ofSessions(sessions.length)
        }),
        countOf
      ),
    keepHistory: (bytesMax) =>
      Effect.asVoid(proposeAlone({ _tag: "KeepHistory", bytesMax }, "HistoryKept")),
    raiseRevision: (atLeast) =>
      Effect.asVoid(proposeAlone({ _tag: "RaiseRevision", atLeast }, "RevisionRaised")),
    expire: (deadlines) =>
      Effect.map(
        proposeAlone({ _tag: "Expire", deadlines }, "KeysExpired", {
          weigh: () => deadlines.length
        }),
        countOf
      ),
    grantLease: (lease) =>
      Effect.flatMap(
        proposeAlone({ _tag: "GrantLease", ...lease }, "LeaseGranted"),
        ({ outcome }) => (outcome._tag === "Refused" ? Effect.fail(outcome.refusal) : Effect.void)
      ),
    endLeases: (leaseIds, inTerm, weigh) =>
      Effect.map(
        proposeAlone({ _tag: "EndLeases", leaseIds }, "LeasesEnded", { inTerm, weigh }),
        countOf
      ),
    // The administrative methods. Each command gets an entry of its own.
    administer: (body, administering) =>
      Effect.map(administerAs([body, administering], "Encryption"), outcomeIn),
    raiseLevel: (command, administering) =>
      Effect.map(administerAs([Level.encode(command), administering], "Level"), outcomeIn),
    reseal: (command, administering) =>
      Effect.map(administerAs([Payload.encode(command), administering], "Resealing"), outcomeIn),
    purge: (command, administering) =>
      Effect.asVoid(administerAs([Payload.encode(command), administering], "Purged")),
    recordLeaseTimes: (leases, administering) => {
      const body = Payload.encode({ _tag: "RecordLeaseTimes", leases })
      return Effect.asVoid(administerAs([body, administering], "LeaseTimesRecorded"))
    },
    dateKeys: (command, administering) =>
      Effect.asVoid(administerAs([KeyDates.encodeCommand(command), administering], "KeysDated")),
    changeAccess: (command, administering, newHistory) => {
      const sizes = newHistory === undefined ? [] : [0, newHistory.bytesMax]
      const preceding = sizes.map((bytesMax) => Payload.encode({ _tag: "KeepHistory", bytesMax }))
      const body = Payload.encode(command)
      return Effect.map(administerAs([body, administering, preceding], "Access"), outcomeIn)
    }
  })
})

const submissionOf = (
  request: Uint8Array,
  session: SessionSequence | undefined,
  { answerBytesMax, isFreeing = false, weigh }: RequestTraits = { answerBytesMax: 0 }
): Submission => ({ request, session, answerBytesMax, isAlone: false, isFreeing, weigh })

const countOf = ({ count }: { readonly count: number }) => count
const outcomeIn = <A>({ outcome }: { readonly outcome: A }) => outcome

/** Narrows an outcome to the kind that its command produces. Any other kind is a bug. */
function expectOutcome<Tag extends AppliedOutcome["_tag"]>(
  answer: Answer | AppliedOutcome,
  tag: Tag
): Extract<AppliedOutcome, { readonly _tag: Tag }> {
  invariant("_tag" in answer && answer._tag === tag, "the outcome must match the kind of command")
  return answer as Extract<AppliedOutcome, { readonly _tag: Tag }>
}

const isRefusal = (answer: Answer): answer is SessionRefusal =>
  answer instanceof SessionUnknown || answer instanceof SequenceForgotten

/** Returns the outcome of one request of `proposeAll`. */
function outcomeOf(answer: Answered): RequestOutcome | ProposeFailure {
  if (Result.isFailure(answer)) return answer.failure
  return isRefusal(answer.success) ? answer.success : resultOf(answer.success)
}

function resultOf(answer: Answer): Uint8Array {
  invariant(answer instanceof Uint8Array, "an accepted request must have a result")
  return answer
}

/** Builds the pipeline that admits user requests, appends them in batches, and returns their results. */
const makePropose = Effect.fnUntraced(function* (timeoutOrElse: SharedTimeout.SharedTimeout) {
  const engine = yield* RaftEngine
  const wrapFlag = yield* WrapFlag
  const { counters, depths, report } = yield* Telemetry
  const config = yield* NodeConfig
  const group = new GroupCommit<AdmittedRequest>({ ...config, batchAnswerBytesMax })
  const { admit, leave, shut } = yield* ProposalIntake.make(group)
  depths.pendingCount = () => group.count
  depths.pendingBytes = () => group.pendingBytes
  const isWaiting = yield* Latch.make(false)
  const slow = new SlowRequests(config.slowRequestMillis, report)
  const succeed = (batch: ReadonlyArray<AdmittedRequest>, answers: ReadonlyArray<Answer>) => {
    slow.answering(batch)
    leave(batch)
    for (const [position, { resume }] of batch.entries()) resume(Result.succeed(answers[position]!))
    slow.answered(batch)
  }
  const fail = (batch: ReadonlyArray<AdmittedRequest>, failure: ProposeFailure) => {
    slow.failed(batch, failure._tag)
    leave(batch)
    for (const { resume } of batch) resume(Result.fail(failure))
  }
  const settle = (batch: ReadonlyArray<AdmittedRequest>) => {
    group.settle(batch)
    if (group.isReady) isWaiting.openUnsafe()
  }
  const onEvent = (batch: ReadonlyArray<AdmittedRequest>) => (event: ProposalEvent) => {
    settle(batch)
    if (event._tag === "TermLeft") return
    if (event._tag !== "Applied") {
      counters.proposals[fateOf[event._tag]] += batch.length
      return fail(batch, failureOf(event, config.proposalTimeoutMillis))
    }
    const answers = answersOf(event.outcome)
    counters.proposals.applied += batch.length
    succeed(batch, answers)
  }

  const refuse = (syncGroup: SyncGroup<AdmittedRequest>, rejection: ProposeRejection) => {
    for (const batch of syncGroup) {
      settle(batch)
      counters.notAppended(rejection._tag, batch.length)
      fail(batch, rejection)
    }
  }

  const entryOf = (batch: ReadonlyArray<AdmittedRequest>): ProposedEntry => ({
    body: bodyOf(batch),
    onEvent: onEvent(batch),
    timeline: slow.batched(batch)
  })
  /** Returns the sync group without the requests that were withdrawn, or are late, and fails those. */
  const takeTurn = (syncGroup: SyncGroup<AdmittedRequest>): SyncGroup<AdmittedRequest> => {
    const dropped: Array<AdmittedRequest> = []
    let inTime: WriteDeadline | undefined
    for (const batch of syncGroup) {
      for (const request of batch) {
        const { deadline, stage } = request
        if (deadline !== inTime && deadline.remainingMillis() > 0) inTime = deadline
        if (stage === "waiting" && deadline === inTime) request.stage = "appended"
        else dropped.push(request)
      }
    }
    if (dropped.length === 0) return syncGroup
    const rest = group.narrow(syncGroup, ({ stage }) => stage === "appended")
    if (group.isReady) isWaiting.openUnsafe()
    counters.proposals.withdrawn += dropped.length
    for (const request of dropped) fail([request], request.deadline.failure())
    return rest
  }

  /** Appends the entries of one sync group, and waits until they are durable. The next forms meanwhile. */
  const appendSyncGroup = Effect.suspend(() => {
    // Ask first, so that the requests are still queued if a custom flag throws.
    const toBeSealed = wrapFlag.isSet()
    let syncGroup = group.isReady ? group.takeSyncGroup() : []
    if (!group.isReady) isWaiting.closeUnsafe()
    const [first, ...following] = syncGroup.map(entryOf)
    if (first === undefined) return Effect.void
    const { term } = syncGroup[0]![0]!
    const onTurn = () => {
      const formed = syncGroup
      syncGroup = takeTurn(formed)
      return syncGroup === formed ? undefined : syncGroup.map(entryOf)
    }
    return Effect.match(engine.propose({ ...first, following, term, toBeSealed, onTurn }), {
      onSuccess: () => {
        for (const batch of syncGroup) counters.batchRequests.record(batch.length)
      },
      onFailure: (rejection) => refuse(syncGroup, rejection)
    })
  })
  let haltReason: string | undefined
  /** Fails the requests that are still queued when the loop ends. */
  const refuseQueued = Effect.sync(() => {
    const reason = haltReason ?? ProposalIntake.shuttingDown
    refuse(group.takeAll(), new NodeStopped({ reason }))
  })
  yield* Effect.addFinalizer(() => Effect.andThen(Effect.sync(shut), refuseQueued))
  // Run each append in a detached fiber, so that stopping this loop does not interrupt the append. The engine
  // outlives the loop, and answers every batch that it has accepted.
  const appendDetached = Effect.flatMap(
    Effect.forkDetach(appendSyncGroup, { startImmediately: true }),
    Fiber.join
  )
  const { loop, ...wakes } = loopOf(appendDetached, isWaiting)
  const proposing = yield* Periodic.forkVital("proposals", loop)
  yield* Effect.forkScoped(
    Effect.gen(function* () {
      yield* Fiber.join(proposing)
      yield* Effect.exit(engine.stopped)
      haltReason = engine.halted()?.reason
      yield* refuseQueued
    })
  )
  return yield* Submissions.make({ group, admit, leave, slow, timeoutOrElse, ...wakes })
})

/** A batch waits for more client requests for at most this many iterations of the event loop. */
const turnsMax = 4

/**
 * Builds the loop that runs `append` whenever requests are queued. After a frame (several requests in one
 * message) arrives, the loop waits briefly, so that frames from other connections can join the batch. Each
 * log entry has a high fixed cost, so larger batches are cheaper.
 */
function loopOf(append: Effect.Effect<void>, isWaiting: Latch.Latch) {
  let hasFrame = false
  const appendAfter = (turns: number): Effect.Effect<void> => {
    if (!hasFrame || turns === 0) return append
    hasFrame = false
    return Effect.flatMap(Effect.yieldNow, () => appendAfter(turns - 1))
  }
  return {
    // The loop yields even when idle, so that the callers which a round answers share their next batch.
    loop: Effect.forever(Effect.flatMap(isWaiting.await, () => appendAfter(turnsMax))),
    wake: () => void isWaiting.openUnsafe(),
    wakeForFrame: () => {
      hasFrame = true
      isWaiting.openUnsafe()
    }
  }
}

const bodyOf = (batch: ReadonlyArray<AdmittedRequest>): Uint8Array =>
  batch[0]!.isAlone
    ? batch[0]!.request
    : Payload.encodeRequests(batch.map(({ request, session }) => ({ session, content: request })))

/** Returns the answer for each caller of an applied batch. */
function answersOf(outcome: AppliedOutcome): ReadonlyArray<Answer> {
  if (outcome._tag === "Results") return outcome.results
  invariant(ProposalIntake.isOfOne(outcome), "an applied batch must have results")
  return [outcome]
}

const fateOf: Record<Unapplied["_tag"], ProposalFate> = {
  Superseded: "superseded",
  Stopped: "stopped",
  Covered: "unknown"
}

/** Provides `Coordinator`. When the engine stops, all pending requests fail. */
export const layer = Layer.effect(Coordinator, make)
