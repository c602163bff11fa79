/**
 * Reports which members do not answer. This is used by `status --check`, and after a command has failed
 * because the cluster has no leader or no quorum.
 *
 * After such a failure, this module briefly checks which members are unreachable. It adds their names to the
 * error message, but never changes the error's name or the exit code. A log in a database has no other
 * members, so the message then says that, or that the database is away.
 * Proof: `test/layers/command/QuorumDiagnosis.test.ts`, `test/e2e/Quorum.test.ts`.
 */
import * as Context from "effect/Context"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import { NotLeader } from "../../domain/replication/engine/Errors.ts"
import { RestoreStopped } from "../../domain/replication/snapshot/KeyDifference.ts"
import type * as FailureMeaning from "../../domain/server/api/FailureMeaning.ts"
import * as Health from "../../domain/server/api/Health.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"
import type * as RpcClientSocket from "../client/RpcClientSocket.ts"
import { ImportStopped } from "../procedures/KvImport.ts"
import * as MemberSurvey from "./MemberSurvey.ts"
import * as Progress from "./Progress.ts"

/** The node `nodeName` cannot reach a majority of the voters. */
export class QuorumMissing extends Data.TaggedError("QuorumMissing")<{
  readonly nodeName: string
  readonly members: ReadonlyArray<Health.Presence>
  /** The result of `Health.rescueOf`. */
  readonly rescue: string | undefined
}> {
  override get message() {
    const voters = this.members.filter(({ votes }) => votes)
    if (voters.length === 0)
      return `${this.nodeName} does not know the cluster's voters yet; ask another node`
    const count = voters.filter(({ isReachable }) => !isReachable).length
    const rescue = this.rescue === undefined ? "" : `; ${this.rescue}`
    return `${this.nodeName} cannot reach a quorum: ${count} of ${voters.length} voters ${count === 1 ? "does" : "do"} not answer${rescue}. Start ${absentOf(this.members).join(", ")}, or check the network. If you cannot, stop nothing yet, and see \`sealog recover --help\``
  }
}

const absentOf = (members: ReadonlyArray<Health.Presence>) =>
  members.filter(({ isReachable }) => !isReachable).map(({ nodeName }) => nodeName)

/** Lists the unreachable members in one sentence. Returns `undefined` if `nodeName` can reach them all. */
export const sentenceOf = (
  nodeName: string,
  members: ReadonlyArray<Health.Presence>,
  rescue?: string
) => {
  const absent = absentOf(members)
  if (absent.length === 0) return undefined
  if (!Health.hasQuorum(members)) return new QuorumMissing({ nodeName, members, rescue }).message
  return `${absent.join(", ")} ${absent.length === 1 ? "does" : "do"} not answer`
}

/**
 * A failure whose message also names the unreachable members. The field `cause` holds the original failure.
 * The command still prints the error name of that original failure.
 */
export class FailureWithAbsence extends Data.TaggedError("FailureWithAbsence")<{
  readonly cause: Error
  readonly sentence: string
}> {
  override get message() {
    const namesThem = this.cause instanceof NotLeader && this.cause.absent !== undefined
    return namesThem || this.sentence === noMembers
      ? this.sentence
      : `${this.cause.message}; ${this.sentence}`
  }
}

type Connect = Effect.Effect<RpcClientSocket.Client, unknown, Scope.Scope>

/**
 * A command passes its way of connecting to the cluster to this callback. If the command fails, its own
 * connection closes, so the function `explain` must reconnect to find the unreachable members.
 */
export const Connected: Context.Reference<(connect: Connect) => void> = Context.Reference(
  "sealog/Connected",
  { defaultValue: () => (_connect: Connect) => {} }
)

/**
 * The errors that can occur because a member is unreachable. The function `explain` adds the names of the
 * unreachable members to the messages of these errors.
 */
const tags: ReadonlySet<unknown> = new Set<FailureMeaning.Tag>([
  "CutoverOutcomeUnknown",
  "DrainTimedOut",
  "LeaderLost",
  "LeaderNotReady",
  "LeadershipTransferFailed",
  "LearnerLagging",
  "MembershipOutcomeUnknown",
  "NotLeader",
  "ProposalSuperseded",
  "ProposalTimedOut",
  "QuorumWouldBeLost",
  "RotationOutcomeUnknown",
  "WriteOutcomeUnknown"
])

const canBeAbsence = (error: unknown): error is Error =>
  error instanceof ImportStopped || error instanceof RestoreStopped
    ? canBeAbsence(error.cause)
    : error instanceof Error && "_tag" in error && tags.has(error._tag)

/** The refusals whose advice assumes that the node can have other members. */
const memberTags: ReadonlySet<unknown> = new Set<FailureMeaning.Tag | "MemberIsThere">([
  "InvitationRefused",
  "LastVoter",
  "MemberIsThere",
  "MemberNameTaken",
  "MemberUnknown",
  "NewcomerUnknown",
  "NodeNotIntroduced",
  "NotALearner"
])

const isAboutMembers = (error: unknown): error is Error =>
  error instanceof Error && "_tag" in error && memberTags.has(error._tag)

const noMembers =
  "this command does not apply, because the log is in a database and has no other members. For a standby, start another instance with the same --database; to hand over to a standby, stop this instance"

const surveyMillisMax = 5_000

const surveyed = Effect.fnUntraced(
  function* (connect: Connect, error: Error) {
    const client = yield* connect
    const status = yield* client.call("AdminStatus")
    if (isAboutMembers(error)) return status.isInDatabase === true ? noMembers : undefined
    if (status.isInDatabase === true || status.unready?.reason === "RefusedByPeers")
      return status.unready?.detail
    // If the connected node was removed from the cluster, do not report the members as unreachable. A removed
    // node cannot reach any member, even if all members are healthy.
    if (status.unready?.reason === "Removed") return undefined
    const survey = yield* MemberSurvey.survey(client, status)
    const answers = MemberSurvey.answersOf(survey, status)
    return sentenceOf(
      status.nodeName,
      Health.presenceOf(answers),
      Health.rescueOf(answers.statuses)
    )
  },
  Progress.during("asking which members answer"),
  RunningClock.timeout(surveyMillisMax),
  Effect.orElseSucceed(() => undefined)
)

/**
 * Runs `command`. If the failure may be due to unreachable members, adds their names to the error message.
 */
export const explain = <A, E, R>(
  command: Effect.Effect<A, E, R>
): Effect.Effect<A, E | FailureWithAbsence, R> =>
  Effect.suspend(() => {
    let connect: Connect | undefined
    const remember = (given: Connect) => {
      connect = given
    }
    const withAbsence = (error: E): Effect.Effect<never, E | FailureWithAbsence> =>
      connect === undefined || !(canBeAbsence(error) || isAboutMembers(error))
        ? Effect.fail(error)
        : Effect.flatMap(surveyed(connect, error), (sentence) =>
            Effect.fail(
              sentence === undefined ? error : new FailureWithAbsence({ cause: error, sentence })
            )
          )
    return Effect.catch(Effect.provideService(command, Connected, remember), withAbsence)
  })
