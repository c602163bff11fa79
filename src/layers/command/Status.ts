/**
 * `sealog status`: shows the identity, role and progress of a node, and the progress of every other member.
 *
 * Proof: `test/e2e/Admin.test.ts`, `test/e2e/Members.test.ts`, `test/e2e/Quorum.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import type { NodeStatus } from "../../domain/api/AdminApi.ts"
import { remedies } from "../../domain/engine/Candidacy.ts"
import * as Unfinished from "../../domain/engine/Unfinished.ts"
import * as Level from "../../domain/level/Level.ts"
import * as ShellCommand from "../../domain/ShellCommand.ts"
import * as Client from "./Client.ts"
import * as Failure from "./Failure.ts"
import * as Flags from "./Flags.ts"
import * as MemberSurvey from "./MemberSurvey.ts"
import * as Output from "./Output.ts"
import * as Progress from "./Progress.ts"
import * as QuorumDiagnosis from "./QuorumDiagnosis.ts"

/**
 * If the node no longer tries to become the leader, returns a table row that shows the reason and the remedy.
 */
const candidacyOf = ({
  candidacyRenounced: reason
}: NodeStatus): ReadonlyArray<readonly [string, string]> =>
  reason === undefined
    ? []
    : [["candidacy", `renounced (${reason}): this node cannot lead; ${remedies[reason]}`]]

/**
 * If the node has halted, returns a table row that shows the reason. Operators rarely see this row, because
 * `sealog serve` exits on a halt.
 */
const haltOf = ({ halted }: NodeStatus): ReadonlyArray<readonly [string, string]> =>
  halted === undefined ? [] : [["halted", `${halted.reason} (${halted.error})`]]

const readinessOf = ({ halted, unready }: NodeStatus): ReadonlyArray<readonly [string, string]> =>
  unready === undefined || halted !== undefined
    ? []
    : [["ready", `no (${unready.reason}): ${unready.detail}`]]

/**
 * Returns the table row that shows the number of keys and their size on disk. The row is omitted for a node
 * of an earlier release, which does not report these numbers.
 */
const keysOf = ({ keyCount, stateBytes }: NodeStatus): ReadonlyArray<readonly [string, string]> =>
  keyCount === undefined || stateBytes === undefined
    ? []
    : [["keys", `${keyCount}, ${(stateBytes / 2 ** 20).toFixed(1)} MiB on its disk`]]

const filesOf = ({
  dataBytes = 0,
  fileBytes,
  retainedBytes = 0
}: NodeStatus): ReadonlyArray<readonly [string, string]> => {
  if (fileBytes === undefined) return []
  const [files, data, retained] = [fileBytes, dataBytes, retainedBytes].map(
    (bytes) => `${(bytes / 2 ** 20).toFixed(1)} MiB`
  )
  return [["files", `${files}, for ${data} of data and ${retained} of history and sessions`]]
}

const invitationOf = ({ address, nodeName }: MemberSurvey.WaitingNode) =>
  `${nodeName} is waiting to join: ${ShellCommand.of("sealog", "member", "add", `${nodeName}=${address}`)}`

/**
 * Returns one line of advice for each member that this node does not trust yet. Such a member joined while
 * this node was offline.
 */
const unconfirmedOf = ({ unconfirmed = [] }: NodeStatus): ReadonlyArray<string> =>
  unconfirmed.map(
    ({ memberId, nodeName }) =>
      `${nodeName} (member ${memberId}) joined while this node was offline, and no known member has confirmed its membership. Start a member that this node already knows, so that it can confirm ${nodeName}. Or, if you are sure that ${nodeName} was never removed, run: sealog member accept ${nodeName}`
  )

const adviceOf = ({ command, detail }: Unfinished.Unfinished): string =>
  `${detail}. To end this, run: ${command}`

/** A procedure has begun, and has not ended. */
class ProcedureUnfinished extends Data.TaggedError("ProcedureUnfinished")<{
  readonly unfinished: ReadonlyArray<Unfinished.Unfinished>
}> {
  override get message() {
    return this.unfinished.map(adviceOf).join("; ")
  }
}

/** A member has found damage in its data. */
class MemberDamaged extends Data.TaggedError("MemberDamaged")<{
  readonly damaged: ReadonlyArray<string>
}> {
  override get message() {
    return this.damaged.join("; ")
  }
}

const damagedOf = (survey: ReadonlyArray<MemberSurvey.Surveyed>): ReadonlyArray<string> =>
  survey.flatMap(({ member, status }) =>
    status?.damage === undefined
      ? []
      : [`${member.nodeName} reports damage: ${status.damage.detail}`]
  )

/** A clock or a setting disturbs the expiry of keys. */
class ExpiryDisturbed extends Data.TaggedError("ExpiryDisturbed")<{ readonly message: string }> {}

const expiryFaultsOf = (survey: ReadonlyArray<MemberSurvey.Surveyed>): ReadonlyArray<string> =>
  survey.flatMap(({ member, status }) =>
    status?.expiryFault === undefined
      ? []
      : [`${member.nodeName} has a problem with the expiry of keys: ${status.expiryFault.detail}`]
  )

/** Below `Level.joiningLearners`, the cluster does not record whether a learner was meant to vote. */
const learnersOf = (
  { level = Level.first }: NodeStatus,
  survey: ReadonlyArray<MemberSurvey.Surveyed>
): ReadonlyArray<string> =>
  survey
    .filter(({ member }) => member.role === "learner" && level < Level.joiningLearners)
    .map(
      ({ member: { nodeName } }) =>
        `${nodeName} is a learner. If it is meant to vote and its addition was interrupted, run: ${ShellCommand.of("sealog", "member", "promote", nodeName)}`
    )

export const command = Command.make(
  "status",
  {
    ...Client.flags,
    isCheck: Flags.toggle(
      "check",
      "Exit with 0 if a majority of the voters answers, no member reports damage or a problem with expiry, and no procedure is unfinished, and with 1 otherwise"
    )
  },
  Effect.fnUntraced(function* ({ isCheck, ...flags }) {
    const client = yield* Client.connect(flags)
    const status = yield* Progress.untilAnswered(client.status)
    const survey = yield* MemberSurvey.survey(client, status)
    const table = Output.table([
      ["node", `${status.nodeName} (member ${status.memberId})`],
      ["cluster", status.clusterId],
      ["incarnation", `${status.incarnation}, opened ${status.bootCount} times`],
      ["role", `${status.role} in term ${status.term}`],
      ["leader", status.leader === undefined ? "unknown" : `member ${status.leader}`],
      ["log", `last ${status.lastIndex}, committed ${status.commitIndex}`],
      ["applied", status.appliedIndex],
      ["revision", status.revision],
      ...keysOf(status),
      ...filesOf(status),
      ["encryption phase", status.phase],
      ["level", status.level ?? 1],
      ...candidacyOf(status),
      ...haltOf(status),
      ...readinessOf(status)
    ])
    const waiting = MemberSurvey.waitingOf(survey)
    const members = QuorumDiagnosis.presenceOf(survey)
    const unfinished = Unfinished.among(survey.flatMap((member) => member.status ?? []))
    const damaged = damagedOf(survey)
    const expiryFaults = expiryFaultsOf(survey)
    const finding = [
      !QuorumDiagnosis.hasQuorum(members) &&
        new QuorumDiagnosis.QuorumMissing({ nodeName: status.nodeName, members }),
      damaged.length > 0 && new MemberDamaged({ damaged }),
      unfinished.length > 0 && new ProcedureUnfinished({ unfinished }),
      expiryFaults.length > 0 && new ExpiryDisturbed({ message: expiryFaults.join("; ") })
    ].find((error) => error !== false)
    const failure = isCheck ? finding : undefined
    yield* Output.answer({
      json: {
        ...status,
        ...(waiting.length === 0 ? {} : { waiting }),
        members: MemberSurvey.jsonOf(survey),
        unfinished,
        ...(failure === undefined ? {} : Failure.jsonOf(failure))
      },
      text: [
        table,
        MemberSurvey.textOf(survey),
        ...damaged,
        ...expiryFaults,
        ...waiting.map(invitationOf),
        ...unconfirmedOf(status),
        ...learnersOf(status, survey),
        ...unfinished.map(adviceOf)
      ].join("\n\n")
    })
    if (failure !== undefined) return yield* new Failure.AnswerTellsFailure({ cause: failure })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Show the identity, role and log position of a node and of every other member"
  )
)
