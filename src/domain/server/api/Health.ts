/**
 * The verdict on a cluster's health. `sealog status` and the web page both show these findings (SPEC §18).
 *
 * A cluster that has not answered is never healthy. Proof: `test/layers/command/Status.test.ts`.
 */

import * as RestartRisk from "../../base/telemetry/RestartRisk.ts"
import * as Level from "../../membership/level/Level.ts"
import * as Lag from "../../membership/members/Lag.ts"
import * as PrintableText from "../../PrintableText.ts"
import * as RescueAdvice from "../../RescueAdvice.ts"
import { remedyOf } from "../../replication/engine/Candidacy.ts"
import { makesRoom } from "../../replication/engine/SpaceBudget.ts"
import * as Unfinished from "../../replication/engine/Unfinished.ts"
import * as ShellCommand from "../../ShellCommand.ts"
import { quotaRemedy } from "../../storage/StoreSize.ts"
import type { NodeStatus } from "./AdminApi.ts"
import type { MemberStatus } from "./MemberApi.ts"

/** The kinds that fail `status --check`, the gravest first. */
export const failingKinds = [
  "noQuorum",
  "database",
  "diskStuck",
  "restart",
  "damage",
  "unfinished",
  "expiry",
  "plaintext"
] as const

export type Kind =
  | (typeof failingKinds)[number]
  | "absent"
  | "cannotLead"
  | "diskFull"
  | "diskNearlyFull"
  | "fallingBehind"
  | "halted"
  | "kek"
  | "learner"
  | "noLeader"
  | "quota"
  | "rebuilt"
  | "taskFailed"
  | "unconfirmed"
  | "unready"
  | "waiting"

export interface Finding {
  readonly kind: Kind
  readonly text: string
  readonly remedy: string
  /** An operator should act now. This is true of every finding that fails `status --check`. */
  readonly isUrgent: boolean
  /** The missing step, for the kind `unfinished`. */
  readonly step?: string
  /** A member works on that step now. No member reports work between two steps of a command. */
  readonly isRunning?: boolean
}

/** A member that did not answer is missing from `statuses`. */
export interface Answers {
  readonly members: ReadonlyArray<MemberStatus>
  readonly statuses: ReadonlyArray<NodeStatus>
  /** The members whose scrub is known to be under way. A silent member cannot report that itself. */
  readonly scrubbing?: ReadonlyArray<string>
}

/** Whether a member votes, and whether it answered a status request. */
export interface Presence {
  readonly nodeName: string
  readonly votes: boolean
  readonly isReachable: boolean
}

/** Returns the findings, the urgent ones first. */
export function of(answers: Answers): ReadonlyArray<Finding> {
  const { statuses } = answers
  const members = presenceOf(answers)
  return [
    ...ofRestarts(answers),
    ...ofAbsence(members, answers),
    ...statuses.flatMap((status) => ofStatus(status, answers.members)),
    // Without a quorum, `rescueOf` names the lost KEKs that matter.
    ...(hasQuorum(members) ? ofKeks(statuses) : []),
    ...ofQuota(statuses),
    ...waitingOf(statuses).map(({ address, nodeName }) =>
      finding(
        "waiting",
        `${nodeName} is waiting to join`,
        memberCommand("add", `${nodeName}=${address}`)
      )
    ),
    ...ofLags(members, statuses),
    ...ofLearners(members, statuses),
    ...Unfinished.among(statuses).map((unfinished) => ({
      ...ofUnfinished(unfinished, members, statuses),
      isRunning: statuses.some(
        (status) =>
          isWorkingOn(unfinished, status) &&
          !(unfinished.step === "promotion" && Lag.isGrowing(statuses, status.nodeName))
      )
    })),
    ...ofPlaintext(answers),
    ...ofDisks(answers)
  ].toSorted((one, other) => Number(other.isUrgent) - Number(one.isUrgent))
}

export const presenceOf = ({ members, statuses }: Answers): ReadonlyArray<Presence> =>
  members.map(({ incarnation, nodeName, role }) => ({
    nodeName,
    votes: role === "voter",
    isReachable: statuses.some((status) => status.incarnation === incarnation)
  }))

export const hasQuorum = (members: ReadonlyArray<Presence>): boolean => {
  const voters = members.filter(({ votes }) => votes)
  return 2 * voters.filter(({ isReachable }) => isReachable).length > voters.length
}

const kekFailureOf = (problem: string): string => `cannot load its KEK (${problem})`

/** What must come before `sealog recover`, if a survivor knows that stopping it would lose its data. */
export function rescueOf(statuses: Answers["statuses"]): string | undefined {
  const risks = statuses.flatMap(({ kekProblem, nodeName, phase, restartRisks = [] }) => [
    ...restartRisks.map(({ detail }) => `${nodeName} would not survive a restart (${detail})`),
    ...(kekProblem !== undefined && phase > 0 ? [`${nodeName} ${kekFailureOf(kekProblem)}`] : [])
  ])
  if (risks.length === 0) return undefined
  return `${risks.map((risk) => PrintableText.inLine(risk)).join(", and ")}, so ${RescueAdvice.steps} if you cannot repair that`
}

/** Returns the nodes that are waiting to join. Each node appears once, even if several members list it. */
export function waitingOf(statuses: Answers["statuses"]): NonNullable<NodeStatus["waiting"]> {
  const all = statuses.flatMap(({ waiting }) => waiting ?? [])
  return [...new Map(all.map((node) => [`${node.nodeName}=${node.address}`, node])).values()]
}

const finding = (kind: Kind, text: string, remedy: string, isUrgent = false): Finding => ({
  kind,
  text: PrintableText.inLine(text),
  remedy,
  isUrgent: isUrgent || failingKinds.some((failing) => failing === kind)
})

const memberCommand = (verb: string, argument: string): string =>
  ShellCommand.withName(`sealog member ${verb}`, argument)

/** Reports the members that do not answer, and the effect on the quorum. */
function ofAbsence(
  members: ReadonlyArray<Presence>,
  { scrubbing = [], statuses }: Answers
): ReadonlyArray<Finding> {
  const absent = members.filter(({ isReachable }) => !isReachable)
  const voterCount = members.filter(({ votes }) => votes).length
  const absentCount = absent.filter(({ votes }) => votes).length
  if (voterCount === 0) {
    return [
      finding("noQuorum", "The node does not know the cluster's voters yet", "ask another node")
    ]
  }
  if (!hasQuorum(members)) {
    const text = `The cluster has no quorum: ${absentCount} of ${voterCount} voters do not answer`
    // The absent voters may then be running, and may have a majority of their own.
    if (statuses.some(({ unready }) => unready?.reason === "RefusedByPeers"))
      return [
        finding("noQuorum", text, "a connection between members is refused; see the reason below")
      ]
    const names = absent.map(({ nodeName }) => nodeName).join(", ")
    const rescue = rescueOf(statuses)
    const start = rescue === undefined ? "start" : `${rescue}. Start`
    const remedy = `${start} ${names}; if you cannot, stop nothing yet, and see: sealog recover --help`
    return [finding("noQuorum", text, remedy)]
  }
  const leaderless = finding(
    "noLeader",
    "The cluster has no leader: writes and linearizable reads wait",
    "an election takes one to two election time-outs, of 1 s by default; if it takes longer, read the logs of the members",
    true
  )
  return [
    ...(statuses.some(({ role }) => role === "Leader") ? [] : [leaderless]),
    ...absent.map(({ nodeName, votes }) => {
      const isUrgent = votes && 2 * (absentCount + 1) >= voterCount
      const risk = isUrgent ? ": if one more voter fails, the cluster loses its quorum" : ""
      const verb = votes ? "replace" : "remove"
      const remedy = scrubbing.includes(nodeName)
        ? "wait a minute, because a scrub may be keeping the node busy; then check that it runs"
        : `start the node, or ${verb} it with: ${memberCommand(verb, nodeName)}`
      return finding("absent", `${nodeName} does not answer${risk}`, remedy, isUrgent)
    })
  ]
}

/** Advises a replacement only if a majority of the voters would keep the data through a restart. */
export function ofRestarts({ members, statuses }: Answers): ReadonlyArray<Finding> {
  const safe = statuses.filter(
    ({ damage, halted, restartRisks }) => !(damage ?? halted ?? restartRisks)
  )
  const canReplace = hasQuorum(presenceOf({ members, statuses: safe }))
  return statuses.flatMap(({ nodeName, restartRisks = [] }) =>
    restartRisks.map(({ detail, reason }) => {
      const remedy =
        reason === "files" && canReplace
          ? `put moved files back. Otherwise, as a majority has no finding, stop the node and run on another member: ${memberCommand("replace", nodeName)}`
          : RestartRisk.remedyOf(reason)
      return finding("restart", `${nodeName} would not survive a restart: ${detail}`, remedy)
    })
  )
}

/** A KEK file may be absent on purpose, so this finding fails no check. */
const ofKeks = (statuses: Answers["statuses"]): ReadonlyArray<Finding> =>
  statuses.flatMap(({ kekProblem, nodeName }) =>
    kekProblem === undefined
      ? []
      : finding(
          "kek",
          `${nodeName} ${kekFailureOf(kekProblem)}`,
          "repair that before you stop the node"
        )
  )

/**
 * Waits until every member reports its KEK, because members get the KEK one at a time, and the encryption
 * needs them all. One member's choice of plaintext counts for the cluster. Later phases are `unfinished`.
 */
function ofPlaintext({ members, statuses }: Answers): ReadonlyArray<Finding> {
  const awaiting = statuses.filter(({ awaitsEncryption, phase }) => awaitsEncryption && phase === 0)
  const presence = presenceOf({ members, statuses: awaiting })
  if (members.length === 0 || !presence.every(({ isReachable }) => isReachable)) return []
  return [
    finding(
      "plaintext",
      "Every member has a KEK, but the store is not encrypted",
      "run: sealog encryption enable. To keep plaintext instead, pass --begin-in-plaintext to `sealog serve`, `beginSealed: false` to a layer, or `plaintext: true` to `open`"
    )
  ]
}

/** Returns what one member reports about itself. */
function ofStatus(status: NodeStatus, members: Answers["members"]): ReadonlyArray<Finding> {
  const { candidacyRenounced, damage, expiryFault, halted, nodeName, unready } = status
  const findings: Array<Finding> = []
  const add = (kind: Kind, text: string, remedy: string, isUrgent?: boolean): void =>
    void findings.push(finding(kind, `${nodeName} ${text}`, remedy, isUrgent))
  if (halted !== undefined) {
    const remedy = "read the node's log, and look up the reason in docs/operate/troubleshooting.md"
    add("halted", `has halted (${halted.reason})`, remedy, true)
  } else if (unready !== undefined && status.isInDatabase === true) {
    const remedy = "check the database and its synchronous standby; the node continues by itself"
    add("database", `is not ready: ${unready.detail}`, remedy)
  } else if (unready !== undefined && status.isDiskStuck === true) {
    const remedy = "check that disk; the node catches up by itself when the disk answers again"
    add("diskStuck", `is not ready: ${unready.detail}`, remedy)
  } else if (unready !== undefined) {
    add("unready", `is not ready: ${unready.detail}`, "wait, or check the node's log")
  }
  if (status.isDiskStuck === true && status.isInDatabase === true) {
    const remedy = "check that disk; a standby with a sound disk takes over by itself"
    add("diskStuck", "is stuck: the disk of its cache does not complete a write", remedy)
  }
  if (damage !== undefined) {
    add("damage", `reports damage: ${damage.detail}`, "see docs/operate/damage.md")
  }
  if (status.rebuiltAtMillis !== undefined) {
    add("rebuilt", "has repaired damage in its data within the last day", "check its disk")
  }
  if (expiryFault !== undefined) {
    const text = `has a problem with the expiry of keys: ${expiryFault.detail}`
    add("expiry", text, "see docs/operate/expiry.md")
  }
  if (status.failedTasks !== undefined) {
    const text = `has background tasks that failed in the last day: ${status.failedTasks.join(", ")}`
    add("taskFailed", text, "look for the event TaskFailed in the node's log")
  }
  if (candidacyRenounced !== undefined) {
    const remedy = remedyOf(candidacyRenounced, { memberId: status.memberId, members })
    add("cannotLead", `cannot lead (${candidacyRenounced})`, remedy)
  }
  for (const { memberId, nodeName: newcomer } of status.unconfirmed ?? []) {
    const text = `${newcomer} (member ${memberId}) joined while ${nodeName} was offline, and no known member has confirmed its membership`
    const remedy = `start a member that ${nodeName} already knows, so that it can confirm ${newcomer}. Or, if you are sure that ${newcomer} was never removed, run at ${nodeName}: ${memberCommand("accept", newcomer)}`
    findings.push(finding("unconfirmed", text, remedy))
  }
  return findings
}

function ofDisks(answers: Answers): ReadonlyArray<Finding> {
  return answers.statuses.flatMap((status) => {
    const { dataBytes = Infinity, fileBytes = 0, nodeName, retainedBytes = 0, space } = status
    if (space === undefined || space.freeBytes >= 2 * space.refuseBytes) return []
    const marks = { freeBytes: space.freeBytes, freeBytesMin: space.refuseBytes }
    const remedy = makesRoom(fileBytes - dataBytes - retainedBytes, marks)
      ? "sealog compact"
      : "free some disk space"
    return space.freeBytes < space.refuseBytes
      ? finding("diskFull", `${nodeName} rejects writes: its disk is full`, remedy, true)
      : finding("diskNearlyFull", `The disk of ${nodeName} is nearly full`, remedy)
  })
}

/** Only the leader's size and quota decide. While the leader is full, the other members add no news. */
function ofQuota(statuses: Answers["statuses"]): ReadonlyArray<Finding> {
  const full = statuses.filter(
    ({ dataBytes = 0, quotaBytes = Infinity }) => dataBytes >= quotaBytes
  )
  const leader = full.find(({ role }) => role === "Leader")
  const effect = leader === undefined ? "puts will fail if it becomes the leader" : "puts fail"
  return (leader === undefined ? full : [leader]).map(({ dataBytes, nodeName, quotaBytes }) => {
    const text = `${nodeName} has reached the store's quota, so ${effect}: it holds ${dataBytes} of ${quotaBytes} bytes`
    return finding("quota", text, quotaRemedy, leader !== undefined)
  })
}

const ofLags = (
  members: ReadonlyArray<Presence>,
  statuses: Answers["statuses"]
): ReadonlyArray<Finding> =>
  members
    .filter(({ nodeName }) => Lag.isGrowing(statuses, nodeName))
    .map(({ nodeName }) => finding("fallingBehind", Lag.growthOf(nodeName), Lag.growthRemedy))

/** Below `Level.joiningLearners`, the cluster does not record whether a learner was meant to vote. */
function ofLearners(
  members: ReadonlyArray<Presence>,
  statuses: Answers["statuses"]
): ReadonlyArray<Finding> {
  if (statuses.some(({ level }) => level >= Level.joiningLearners)) return []
  return members
    .filter(
      ({ isReachable, nodeName, votes }) =>
        isReachable && !votes && !Lag.isGrowing(statuses, nodeName)
    )
    .map(({ nodeName }) => {
      const remedy = `if it is meant to vote and its addition was interrupted, run: ${memberCommand("promote", nodeName)}`
      return finding("learner", `${nodeName} is a learner`, remedy)
    })
}

/** Never advises the promotion of a learner that is silent, or falls behind. */
function ofUnfinished(
  { command, detail, step }: Unfinished.Unfinished,
  members: ReadonlyArray<Presence>,
  statuses: Answers["statuses"]
): Finding {
  const withRemedy = (remedy: string) => ({ ...finding("unfinished", detail, remedy), step })
  const learner = members.find(({ nodeName }) => command === memberCommand("promote", nodeName))
  if (learner !== undefined && Lag.isGrowing(statuses, learner.nodeName))
    return withRemedy(Lag.growthRemedy)
  return withRemedy(
    learner?.isReachable === false
      ? `start ${learner.nodeName}, or run: ${memberCommand("remove", learner.nodeName)}`
      : `run: ${command}`
  )
}

/** Whether the status of a member shows work on an unfinished step. */
function isWorkingOn({ command, step }: Unfinished.Unfinished, status: NodeStatus): boolean {
  if (status.leaderSteps?.includes(step) === true) return true
  const isReplacingFiles = (status.scrub ?? status.scrubWaitsFor) !== undefined
  switch (step) {
    case "compact":
    case "scrub":
      return isReplacingFiles
    case "purge":
    case "rotation":
      return isReplacingFiles || status.audit !== undefined
    case "promotion":
      return command === memberCommand("promote", status.nodeName) && status.leader !== undefined
    default:
      return false
  }
}
