/**
 * Intake by free space and the barrier, then group commit (SPEC §9).
 *
 * Requests are taken in order of arrival and become one entry: one seal, one sync. What must never
 * happen: a request counted in flight and never settled; one answered with another's result.
 * Proof: `test/layers/requests/Coordinator.test.ts`, `CoordinatorClosing.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as KeyDates from "../../domain/encryption/KeyDates.ts"
import { NodeStopped, ProposalTimedOut } from "../../domain/engine/Errors.ts"
import { GroupCommit } from "../../domain/engine/GroupCommit.ts"
import type { AppliedOutcome, RequestOutcome, SessionRefusal } from "../../domain/engine/Outcome.ts"
import type { ProposalEvent } from "../../domain/engine/PendingProposals.ts"
import type { Term } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as Limits from "../../domain/Limits.ts"
import * as Level from "../../domain/level/Level.ts"
import * as Payload from "../../domain/log/Payload.ts"
import { isSequence, type SessionSequence } from "../../domain/log/Request.ts"
import {
  SequenceForgotten,
  SequenceOutOfRange,
  SessionUnknown
} from "../../domain/session/Errors.ts"
import type { ProposalFate } from "../../domain/telemetry/Counters.ts"
import { WrapFlag } from "../../services/cutover/WrapFlag.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import {
  type Administering,
  Coordinator,
  type ProposeFailure
} from "../../services/requests/Coordinator.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"
import * as RunningClock from "../RunningClock.ts"
import { failureOf, makeAdminister, type Unapplied } from "./AdminProposals.ts"
import type { Answer, Answered, Asked, OutcomeOfOne, TakenIn } from "./ProposalIntake.ts"
import * as ProposalIntake from "./ProposalIntake.ts"
import { currentContext, SlowRequests, type Timed } from "./SlowRequests.ts"

const { batchAnswerBytesMax } = Limits

const make = Effect.gen(function* () {
  const config = yield* NodeConfig
  const { propose, proposeAll } = yield* makePropose
  const administer = yield* makeAdminister
  const { counters } = yield* Telemetry
  const timeoutMillis = config.proposalTimeoutMillis
  const within = <A>(answer: Effect.Effect<A, ProposeFailure>, isSampled = true) =>
    RunningClock.timeoutOrElse(answer, {
      duration: timeoutMillis,
      isSampled,
      orElse: () => {
        counters.proposalTimeouts += 1
        return Effect.fail(new ProposalTimedOut({ timeoutMillis }))
      }
    })
  const ofRequest = (
    request: Uint8Array,
    session: SessionSequence | undefined,
    answerBytesMax = 0
  ) => within(propose({ request, session, answerBytesMax, isAlone: false }))
  const alone = { session: undefined, answerBytesMax: 0, isAlone: true } as const
  /** Of a request that is an entry of its own. */
  const ofOne = <Tag extends OutcomeOfOne["_tag"]>(
    payload: Payload.Payload,
    tag: Tag,
    inTerm?: Term
  ) =>
    Effect.map(within(propose({ request: Payload.encode(payload), ...alone, inTerm })), (answer) =>
      expected(answer, tag)
    )
  const administered = <Tag extends AppliedOutcome["_tag"]>(
    [body, administering]: readonly [Uint8Array, Administering],
    tag: Tag
  ) => Effect.map(within(administer(body, administering), false), (done) => expected(done, tag))
  return Coordinator.of({
    propose: (request, answerBytesMax) =>
      Effect.map(ofRequest(request, undefined, answerBytesMax), resultOf),
    proposeAll: (writes) =>
      Effect.suspend(() => {
        const answers: Array<Answered | undefined> = writes.map(() => undefined)
        const asked = writes.map(({ content: request, session }) => ({
          ...{ request, session, answerBytesMax: 0, isAlone: false }
        }))
        const told = () => answers.map((answer) => outcomeOf(answer, timeoutMillis))
        return RunningClock.timeoutOrElse(Effect.map(proposeAll(asked, answers), told), {
          duration: timeoutMillis,
          isSampled: true,
          orElse: () => {
            counters.proposalTimeouts += answers.filter((answer) => answer === undefined).length
            return Effect.sync(told)
          }
        })
      }),
    proposeOnce: (request, write, answerBytesMax) =>
      isSequence(write.sequence)
        ? Effect.flatMap(ofRequest(request, write, answerBytesMax), (answer) =>
            isRefusal(answer) ? Effect.fail(answer) : Effect.succeed(resultOf(answer))
          )
        : Effect.fail(new SequenceOutOfRange({ sequence: write.sequence })),
    openSession: (sessionId) =>
      Effect.flatMap(ofOne({ _tag: "OpenSession", sessionId }, "SessionOpened"), ({ outcome }) =>
        outcome._tag === "Refused" ? Effect.fail(outcome.refusal) : Effect.void
      ),
    expireSessions: (sessions) =>
      Effect.map(ofOne({ _tag: "ExpireSessions", sessions }, "SessionsExpired"), countOf),
    keepHistory: (bytesMax) =>
      Effect.asVoid(ofOne({ _tag: "KeepHistory", bytesMax }, "HistoryKept")),
    grantLease: (lease) =>
      Effect.flatMap(ofOne({ _tag: "GrantLease", ...lease }, "LeaseGranted"), ({ outcome }) =>
        outcome._tag === "Refused" ? Effect.fail(outcome.refusal) : Effect.void
      ),
    endLeases: (leaseIds, inTerm) =>
      Effect.map(ofOne({ _tag: "EndLeases", leaseIds }, "LeasesEnded", inTerm), countOf),
    ...administrationBy(administered)
  })
})

type Administered = <Tag extends AppliedOutcome["_tag"]>(
  given: readonly [Uint8Array, Administering],
  tag: Tag
) => Effect.Effect<Extract<AppliedOutcome, { readonly _tag: Tag }>, ProposeFailure>

/** Each in an entry of its own. */
const administrationBy = (administered: Administered) =>
  ({
    administer: (...given) => Effect.map(administered(given, "Encryption"), outcomeIn),
    raiseLevel: (command, administering) =>
      Effect.map(administered([Level.encode(command), administering], "Level"), outcomeIn),
    reseal: (command, administering) =>
      Effect.map(administered([Payload.encode(command), administering], "Resealing"), outcomeIn),
    recordLeaseTimes: (leases, administering) => {
      const body = Payload.encode({ _tag: "RecordLeaseTimes", leases })
      return Effect.asVoid(administered([body, administering], "LeaseTimesRecorded"))
    },
    dateKeys: (command, administering) =>
      Effect.asVoid(administered([KeyDates.encodeCommand(command), administering], "KeysDated")),
    changeAccess: (command, administering) =>
      Effect.map(administered([Payload.encode(command), administering], "Access"), outcomeIn)
  }) satisfies Partial<Coordinator["Service"]>

const countOf = ({ count }: { readonly count: number }) => count
const outcomeIn = <A>({ outcome }: { readonly outcome: A }) => outcome

/** Each command has its own outcome. */
function expected<Tag extends AppliedOutcome["_tag"]>(
  answer: Answer | AppliedOutcome,
  tag: Tag
): Extract<AppliedOutcome, { readonly _tag: Tag }> {
  invariant("_tag" in answer && answer._tag === tag, "each command has its own outcome")
  return answer as Extract<AppliedOutcome, { readonly _tag: Tag }>
}

const isRefusal = (answer: Answer): answer is SessionRefusal =>
  answer instanceof SessionUnknown || answer instanceof SequenceForgotten

/** Of one request among many; whoever waits no longer does not know it. */
function outcomeOf(
  answer: Answered | undefined,
  timeoutMillis: number
): RequestOutcome | ProposeFailure {
  if (answer === undefined) return new ProposalTimedOut({ timeoutMillis })
  if (Result.isFailure(answer)) return answer.failure
  return isRefusal(answer.success) ? answer.success : resultOf(answer.success)
}

function resultOf(answer: Answer): Uint8Array {
  invariant(answer instanceof Uint8Array, "a request that is not refused has a result")
  return answer
}

/** The path of user requests: taken in, counted, batched, appended, answered. */
const makePropose = Effect.gen(function* () {
  const engine = yield* RaftEngine
  const wrapFlag = yield* WrapFlag
  const { counters, depths, report } = yield* Telemetry
  const config = yield* NodeConfig
  const group = new GroupCommit<TakenIn>({ ...config, batchAnswerBytesMax })
  const { takeIn, leave, shut } = yield* ProposalIntake.make(group)
  depths.pendingCount = () => group.count
  depths.pendingBytes = () => group.pendingBytes
  const isWaiting = yield* Latch.make(false)
  const slow = new SlowRequests(config.slowRequestMillis, report)
  const { fail, succeed } = settling(leave, slow)
  const onEvent = (batch: ReadonlyArray<TakenIn>) => (event: ProposalEvent) => {
    if (event._tag === "TermLeft") return
    if (event._tag !== "Applied") {
      counters.proposals[fateOf[event._tag]] += batch.length
      return fail(batch, failureOf(event, config.proposalTimeoutMillis))
    }
    const answers = answersOf(event.outcome)
    counters.proposals.applied += batch.length
    succeed(batch, answers)
  }

  /** One entry per batch; returns when it is durable here, so that the next batch may form. */
  const appendBatch = Effect.suspend(() => {
    const batch = group.takeBatch()
    if (group.count === 0) isWaiting.closeUnsafe()
    const first = batch[0]
    if (first === undefined) return Effect.void
    const proposal = {
      body: bodyOf(batch),
      term: first.term,
      toBeSealed: wrapFlag.isSet(),
      onEvent: onEvent(batch),
      timeline: slow.batched(batch)
    }
    return Effect.match(engine.propose(proposal), {
      onSuccess: () => counters.batchRequests.record(batch.length),
      onFailure: (rejection) => {
        counters.notAppended(rejection._tag, batch.length)
        fail(batch, rejection)
      }
    })
  })
  /** What is in no batch when the loop has ended never will be. */
  const close = Effect.sync(() => {
    shut()
    for (let batch = group.takeBatch(); batch.length > 0; batch = group.takeBatch()) {
      counters.notAppended("NodeStopped", batch.length)
      fail(batch, new NodeStopped({ reason: ProposalIntake.shuttingDown }))
    }
  })
  yield* Effect.addFinalizer(() => close)
  // A fibre of its own: the engine outlives this loop, and answers each batch that was taken.
  const appended = Effect.flatMap(
    Effect.forkDetach(appendBatch, { startImmediately: true }),
    Fiber.join
  )
  yield* Effect.forkScoped(Effect.forever(Effect.andThen(isWaiting.await, appended)))
  return yield* makeWaysIn({ group, takeIn, leave, isWaiting, slow })
})

type Intake = Effect.Success<ReturnType<typeof ProposalIntake.make>>

/** The two ways in which a batch ends. */
const settling = (leave: Intake["leave"], slow: SlowRequests) => ({
  succeed: (batch: ReadonlyArray<TakenIn>, answers: ReadonlyArray<Answer>) => {
    slow.answering(batch)
    leave(batch)
    for (const [position, { resume }] of batch.entries()) resume(Result.succeed(answers[position]!))
    slow.answered(batch)
  },
  fail: (batch: ReadonlyArray<TakenIn>, failure: ProposeFailure) => {
    slow.failed(batch, failure._tag)
    leave(batch)
    for (const { resume } of batch) resume(Result.fail(failure))
  }
})

interface WayIn extends Pick<Intake, "takeIn" | "leave"> {
  readonly group: GroupCommit<TakenIn>
  readonly isWaiting: Latch.Latch
  readonly slow: SlowRequests
}

/** For one request, and for many in one go. */
const makeWaysIn = Effect.fnUntraced(function* ({ group, isWaiting, leave, slow, takeIn }: WayIn) {
  const { counters } = yield* Telemetry
  /** Answers at once if it is not taken in. */
  const take = (
    asked: Asked,
    startedAt: number,
    context: Timed["context"],
    resume: TakenIn["resume"]
  ): TakenIn | undefined => {
    const term = takeIn(asked)
    if (typeof term !== "number") {
      counters.refused(term._tag)
      resume(Result.fail(term))
      return undefined
    }
    const taken: TakenIn = {
      ...asked,
      term,
      resume,
      startedAt,
      context,
      timeline: undefined,
      isAbandoned: false
    }
    group.add(taken)
    return taken
  }
  /** A caller that goes away before its request is in a batch: nothing is proposed. */
  const withdraw = (taken: TakenIn | undefined) => {
    if (taken === undefined) return
    slow.abandoned(taken)
    if (!group.withdraw(taken)) return
    counters.proposals.withdrawn += 1
    leave([taken])
  }
  return {
    propose: (asked: Asked) =>
      Effect.callback<Answer, ProposeFailure>((resume) => {
        const taken = take(asked, slow.arrivalMillis(), currentContext(), (answer) =>
          resume(Effect.fromResult(answer))
        )
        if (taken !== undefined) isWaiting.openUnsafe()
        return Effect.sync(() => withdraw(taken))
      }),
    /** In one go; fills in `answers`, and returns when it has all of them. */
    proposeAll: (all: ReadonlyArray<Asked>, answers: Array<Answered | undefined>) =>
      Effect.callback<void>((resume) => {
        let leftCount = all.length
        const answered = (position: number) => (answer: Answered) => {
          answers[position] = answer
          leftCount -= 1
          if (leftCount === 0) resume(Effect.void)
        }
        const startedAt = slow.arrivalMillis()
        // One call gets one span: that of its last write, which no other write outlasts.
        const contextAt = (position: number) =>
          position === all.length - 1 ? currentContext() : undefined
        const taken = all.map((asked, position) =>
          take(asked, startedAt, contextAt(position), answered(position))
        )
        // Only now: this wakes the loop at once, and they are to be one batch.
        if (group.count > 0) isWaiting.openUnsafe()
        if (all.length === 0) resume(Effect.void)
        return Effect.sync(() => taken.forEach(withdraw))
      })
  }
})

const bodyOf = (batch: ReadonlyArray<TakenIn>): Uint8Array =>
  batch[0]!.isAlone
    ? batch[0]!.request
    : Payload.encodeRequests(batch.map(({ request, session }) => ({ session, content: request })))

/** What applying a batch did, caller by caller. */
function answersOf(outcome: AppliedOutcome): ReadonlyArray<Answer> {
  if (outcome._tag === "Results") return outcome.results
  invariant(ProposalIntake.isOfOne(outcome), "a batch of requests has results")
  return [outcome]
}

const fateOf: Record<Unapplied["_tag"], ProposalFate> = {
  Superseded: "superseded",
  Stopped: "stopped",
  Covered: "unknown"
}

/** Requires the engine, which tells those who still wait that it stops. */
export const layer = Layer.effect(Coordinator, make)
