/**
 * Retries a request of a scrub while its obstacle can pass, and reports what the scrub waits for (SPEC §18).
 *
 * A wait continues for as long as the members' statuses show progress, up to an hour.
 * Proof: `test/layers/procedures/RollingScrub.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { ScrubHeldUp, ScrubNotDone } from "../../domain/encryption/scrub/Errors.ts"
import type { NodeName } from "../../domain/Ids.ts"
import * as Lag from "../../domain/membership/members/Lag.ts"
import type { NodeStatus } from "../../domain/server/api/AdminApi.ts"
import * as FailureMeaning from "../../domain/server/api/FailureMeaning.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"
import type { Report } from "./Procedure.ts"
import { allStatuses, type Client, untilKnown } from "./ProcedureClient.ts"

/** The scrub cannot continue yet. The wait lasts until the next event. */
export type Waiting = {
  readonly _tag: "ScrubWaiting"
  /**
   * - `quorum`: a leader, which needs a majority of the voters.
   * - `answer`: members that do not answer.
   * - `catchUp`: members that lag behind the leader.
   * - `readers`: the removal of a member's old state file, which a backup or another reader can delay.
   * - `otherScrub`: a scrub that another caller has started.
   * - `earlierRequest`: this caller's own scrub, which outlasts the connection that requested it.
   */
  readonly waitsFor: "quorum" | "answer" | "catchUp" | "readers" | "otherScrub" | "earlierRequest"
  /** The members that the scrub waits for. The list is empty for `quorum`. */
  readonly nodeNames: ReadonlyArray<NodeName>
  /** Those of these members whose lag grows, if any. The wait ends only if the writers slow down. */
  readonly fallingBehind?: ReadonlyArray<NodeName>
}

/** A wait has ended, and the member is copying its state. */
export type Resumed = {
  readonly _tag: "ScrubResumed"
  /** The member that is being scrubbed. */
  readonly nodeName: NodeName
}

/** Reports that a scrub has begun to wait, or continues. */
export type Event = Waiting | Resumed

/** Describes a wait to the operator. */
export function textOf({ fallingBehind, nodeNames, waitsFor }: Waiting): string {
  const names = nodeNames.join(", ")
  const texts: Record<Waiting["waitsFor"], string> = {
    quorum: "a leader, which needs a majority of the voters",
    answer: `an answer from ${names}`,
    catchUp: `${names} to catch up with the leader`,
    readers: `the removal of the old state file of ${names}, which a slow disk, a backup, an audit or a snapshot transfer can delay`,
    otherScrub: `another scrub, which is running on ${names}`,
    earlierRequest: `${names} to end the scrub of an earlier attempt, whose connection was lost`
  }
  const text = `waiting for ${texts[waitsFor]}`
  return fallingBehind === undefined
    ? text
    : `${text}, but ${fallingBehind.map(Lag.growthOf).join(", and ")}: ${Lag.growthRemedy}`
}

/** How long to wait for a member that shows no progress, or does not answer: it may be restarting. */
export const stallMillisMax: number = 60_000
const waitMillisMax = 3_600_000
const pauseMillis = 500
const lookMillis = 1_000

interface Options {
  readonly awaitsAnswer: boolean | undefined
  readonly nodeName?: NodeName
}

/** The members that may still run a scrub for a client, because the answer to its request was lost. */
const unansweredByClient = new WeakMap<Client, Set<NodeName>>()

/**
 * Sends `request` until it succeeds or fails for good. If the request scrubs a member, `nodeName` names that
 * member, and its status shows what the request waits for.
 */
export const run = Effect.fnUntraced(function* <A, E extends { readonly _tag: string }>(
  client: Client,
  request: Effect.Effect<A, E>,
  report: Report<Event>,
  { awaitsAnswer = true, nodeName }: Options
): Effect.fn.Return<A, E> {
  const now = yield* RunningClock.now
  const reportChange = changesOf(report)
  const unanswered = unansweredByClient.get(client) ?? new Set()
  unansweredByClient.set(client, unanswered)
  const answer = Effect.tapError(request, (failure) => {
    if (nodeName !== undefined && isAnswerLost(failure, nodeName)) unanswered.add(nodeName)
    const isElection = FailureMeaning.of(failure).passes === "election"
    return isElection ? reportChange(waiting("quorum")) : Effect.void
  })
  const watched =
    nodeName === undefined
      ? answer
      : Effect.raceFirst(answer, watch(client, nodeName, reportChange))
  const startMillis = now()
  let last = { progress: "", atMillis: startMillis }
  for (;;) {
    const result = yield* Effect.result(untilKnown(client, watched))
    if (Result.isSuccess(result)) {
      if (nodeName !== undefined) unanswered.delete(nodeName)
      return result.success
    }
    const wait = FailureMeaning.isOfClosedClient(result.failure)
      ? undefined
      : waitOf(result.failure, unanswered)
    if (wait === undefined || (wait.waitsFor === "answer" && !awaitsAnswer)) {
      return yield* Effect.fail(result.failure)
    }
    const statuses = wait.waitsFor === "answer" ? [] : yield* statusesOf(client)
    yield* reportChange(withGrowth(wait, statuses))
    const progress = progressOf(wait, statuses)
    if (progress !== last.progress) last = { progress, atMillis: now() }
    if (now() - last.atMillis >= stallMillisMax || now() - startMillis >= waitMillisMax) {
      return yield* Effect.fail(result.failure)
    }
    yield* Effect.sleep(pauseMillis)
  }
})

const waiting = (
  waitsFor: Waiting["waitsFor"],
  ...nodeNames: ReadonlyArray<NodeName>
): Waiting => ({ _tag: "ScrubWaiting", waitsFor, nodeNames })

/** Drops an event that repeats the previous event, and a `ScrubResumed` that follows no wait. */
function changesOf(report: Report<Event>): Report<Event> {
  let shownWait: string | undefined
  return (event) =>
    Effect.suspend(() => {
      const wait = event._tag === "ScrubWaiting" ? textOf(event) : undefined
      if (wait === shownWait) return Effect.void
      shownWait = wait
      return report(event)
    })
}

/** A member that forwards the request reports its own lost connection as a silent member. */
const isAnswerLost = (failure: { readonly _tag: string }, member: NodeName): boolean =>
  failure instanceof ScrubHeldUp
    ? failure.nodes.some(({ nodeName, reason }) => nodeName === member && reason === "silent")
    : FailureMeaning.isOutcomeUnknown(failure)

/** Returns the wait that may overcome a refusal, if any. */
function waitOf(failure: unknown, unanswered: ReadonlySet<NodeName>): Waiting | undefined {
  if (failure instanceof ScrubNotDone && failure.reason === "inProgress") {
    const busy = failure.runsOn ?? failure.nodeName
    return waiting(unanswered.has(busy) ? "earlierRequest" : "otherScrub", busy)
  }
  if (!(failure instanceof ScrubHeldUp)) return undefined
  const namesOf = (cause: ScrubHeldUp["nodes"][number]["reason"]) =>
    failure.nodes.flatMap(({ nodeName, reason }) => (reason === cause ? [nodeName] : []))
  return namesOf("silent").length > 0
    ? waiting("answer", ...namesOf("silent"))
    : waiting("catchUp", ...namesOf("lagging"))
}

/** Returns the statuses of the members that answer. */
const statusesOf = (client: Client): Effect.Effect<ReadonlyArray<NodeStatus>> =>
  Effect.orElseSucceed(allStatuses(client), () => [])

function withGrowth(wait: Waiting, statuses: ReadonlyArray<NodeStatus>): Waiting {
  const fallingBehind = wait.nodeNames.filter((nodeName) => Lag.isGrowing(statuses, nodeName))
  return fallingBehind.length === 0 ? wait : { ...wait, fallingBehind }
}

/** Returns a text that changes whenever the awaited members make progress. */
function progressOf(wait: Waiting, statuses: ReadonlyArray<NodeStatus>): string {
  const counts = statuses
    .filter(({ nodeName }) => wait.nodeNames.includes(nodeName))
    .map((status) => {
      if (wait.waitsFor === "catchUp") return [status.lastIndex, status.snapshotReceivedBytes]
      return status.scrubWaitsFor === "catchUp" ? status.appliedIndex : status.scrub?.seenCount
    })
  return `${textOf(wait)}: ${counts.join()}`
}

/** Reports the waits that a member's status shows while the member scrubs. */
const watch = (client: Client, nodeName: NodeName, report: Report<Event>): Effect.Effect<never> =>
  statusesOf(client).pipe(
    Effect.flatMap((statuses) => {
      const status = statuses.find((each) => each.nodeName === nodeName)
      const waitsFor = status?.scrubWaitsFor
      if (waitsFor === "catchUp" && status?.leader === undefined) return report(waiting("quorum"))
      if (waitsFor !== undefined) return report(withGrowth(waiting(waitsFor, nodeName), statuses))
      return status?.scrub === undefined ? Effect.void : report({ _tag: "ScrubResumed", nodeName })
    }),
    Effect.delay(lookMillis),
    Effect.forever
  )
