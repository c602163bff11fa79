/**
 * What the page of `sealog ui` shows of a cluster: who the members are and how far, its keys, its last
 * cutover, and what needs somebody's attention.
 *
 * Plain functions of what the nodes have answered. What must never happen: a cluster shown as well that has
 * not answered. Proof: `test/layers/http/ClusterView.test.ts`.
 */
import type { EncryptionStatus, NodeStatus, SurveyedNode } from "../../domain/api/AdminApi.ts"
import type { MemberStatus } from "../../domain/api/MemberApi.ts"
import * as Lag from "../../domain/members/Lag.ts"
import * as PrintableText from "../../domain/PrintableText.ts"
import * as ShellCommand from "../../domain/ShellCommand.ts"

/** What was answered at one moment; whoever is not in `statuses` has not answered. */
export interface Answers {
  readonly members: ReadonlyArray<MemberStatus>
  readonly statuses: ReadonlyArray<NodeStatus>
  readonly encryption: ReadonlyArray<SurveyedNode>
  /** Free bytes by the name of the node, and below which it takes no writes any more. */
  readonly space: ReadonlyMap<string, { readonly freeBytes: number; readonly refuseBytes: number }>
  /** Members whose files may hold what is gone from the store, as far as somebody knows. */
  readonly unscrubbed: ReadonlyArray<string>
}

export interface NodeView {
  readonly name: string
  readonly votes: boolean
  readonly isReachable: boolean
  readonly role?: string
  readonly term?: number
  /** Entries that are committed, and not in its log. */
  readonly lag?: number
  readonly appliedIndex?: number
  readonly phase?: number
  readonly freeBytes?: number
  /** Of the store; absent of earlier releases. */
  readonly keyCount?: number
  readonly keys: ReadonlyArray<Pick<Key, "ageEntries" | "id" | "isActive" | "purpose">>
}
type Key = EncryptionStatus["keys"][number]

/** `do`: a command, or what the page offers. */
export interface Attention {
  readonly isUrgent: boolean
  readonly what: string
  readonly do: string
}

export interface ClusterView {
  readonly clusterId: string | undefined
  /** The lowest of all members: only what all have done is done. */
  readonly phase: number | undefined
  /** Values are sealed from now on, and some from before are in clear. */
  readonly hasOldInClear: boolean
  readonly nodes: ReadonlyArray<NodeView>
  readonly cutover: (EncryptionStatus["lastCutover"] & { readonly by: string }) | undefined
  readonly attention: ReadonlyArray<Attention>
}

const nodeOf = (member: MemberStatus, answers: Answers): NodeView => {
  const status = answers.statuses.find(({ incarnation }) => incarnation === member.incarnation)
  const name = member.nodeName
  const own = { name, votes: member.role === "voter" }
  const keys = answers.encryption.find(({ id }) => id === member.id)?.status?.keys ?? []
  if (status === undefined) return { ...own, isReachable: false, keys: [] }
  const freeBytes = answers.space.get(name)?.freeBytes
  return {
    ...own,
    isReachable: true,
    role: status.role,
    term: status.term,
    lag: Lag.among(answers.statuses, status),
    appliedIndex: status.appliedIndex,
    phase: status.phase,
    keys: keys.map(({ ageEntries, id, isActive, purpose }) => ({
      ageEntries,
      id,
      isActive,
      purpose
    })),
    ...(freeBytes === undefined ? {} : { freeBytes }),
    ...(status.keyCount === undefined ? {} : { keyCount: status.keyCount })
  }
}

const ofStatus = ({ candidacyRenounced, halted, nodeName, unready }: NodeStatus) => {
  const found: Array<Attention> = []
  if (halted !== undefined) {
    const what = `${nodeName} has halted (${halted.reason})`
    found.push({ isUrgent: true, what, do: "read its log, and what OPERATIONS says of a halt" })
  } else if (unready !== undefined) {
    const isUrgent = false
    found.push({
      isUrgent,
      what: `${nodeName} is not ready: ${unready.detail}`,
      do: "wait, or look at its log"
    })
  }
  if (candidacyRenounced !== undefined) {
    const what = `${nodeName} does not lead (${candidacyRenounced})`
    const isExhausted = candidacyRenounced === "LocalEpochExhausted"
    found.push({
      isUrgent: false,
      what,
      do: isExhausted ? "rotate the raft key" : "start it again"
    })
  }
  return found
}

/** With a part of it an administrator finds the first step below. */
const sealing = "seal it, step by step below, or at once: sealog encryption enable"

const ofPhases = (statuses: ReadonlyArray<NodeStatus>): ReadonlyArray<Attention> => {
  const phases = new Set(statuses.map(({ phase }) => phase))
  const [phase] = phases
  if (phases.size !== 1) return []
  const isUrgent = false
  if (phase === 0) return [{ isUrgent, what: "Values are stored in clear", do: sealing }]
  if (phase === 1) return [{ isUrgent, what: "The log is written in clear", do: sealing }]
  return []
}

/** Of a member that has not answered nobody knows; the others say the same. */
const hasOldInClear = ({ encryption }: Answers): boolean =>
  encryption.some(
    ({ status }) =>
      status !== undefined && status.storageEnvelopeIndex !== 0 && status.rewrite === undefined
  )

/** What `encryption audit` would find, as far as the members have said it already. */
const ofRemains = (answers: Answers): ReadonlyArray<Attention> => {
  const isUrgent = false
  if (hasOldInClear(answers)) {
    const what = "Values from before they were sealed are still in clear"
    return [{ isUrgent, what, do: "sealog encryption rewrite" }]
  }
  const rewrites = answers.encryption.flatMap(({ status }) => status?.rewrite ?? [])
  const rewrite = rewrites.find(({ endedIndex }) => endedIndex === 0)
  if (rewrite !== undefined) {
    const what = `Values are being sealed anew: ${rewrite.seenCount} of about ${rewrite.rowCount}`
    return [{ isUrgent, what, do: "wait; it goes on by itself" }]
  }
  if (answers.unscrubbed.length === 0) return []
  const what = `Files of ${answers.unscrubbed.join(", ")} may still hold old values in clear`
  return [{ isUrgent, what, do: "sealog encryption scrub" }]
}

/** Of those who are away, and what that does to the others. */
const ofAbsence = (
  nodes: ReadonlyArray<NodeView>,
  hasLeader: boolean
): ReadonlyArray<Attention> => {
  const voters = nodes.filter(({ votes }) => votes)
  const awayCount = voters.filter(({ isReachable }) => !isReachable).length
  const standsStill = 2 * awayCount >= voters.length
  const away = nodes.filter(({ isReachable }) => !isReachable)
  if (standsStill) {
    const what = `The cluster stands still: ${awayCount} of ${voters.length} voters do not answer`
    const start = `start ${away.map(({ name }) => name).join(", ")}`
    return [
      { isUrgent: true, what, do: `${start}; if they are lost for good: sealog recover --help` }
    ]
  }
  const leaderless: Attention = {
    isUrgent: true,
    what: "Nobody leads: writes and linearizable reads wait",
    do: "an election takes some seconds; if it takes longer, read the logs of the members"
  }
  return [
    ...(hasLeader ? [] : [leaderless]),
    ...away.map(({ name, votes }) => {
      const isUrgent = votes && 2 * (awayCount + 1) >= voters.length
      const what = isUrgent
        ? `${name} does not answer: one more, and the cluster stands still`
        : `${name} does not answer`
      return {
        isUrgent,
        what,
        do: `start it, or: ${ShellCommand.of("sealog", "member", "replace", name)}`
      }
    })
  ]
}

const attentionTo = (
  answers: Answers,
  nodes: ReadonlyArray<NodeView>
): ReadonlyArray<Attention> => {
  const { encryption, space, statuses } = answers
  const hasLeader = statuses.some(({ role }) => role === "Leader")
  const found = [...ofAbsence(nodes, hasLeader)]
  found.push(...statuses.flatMap(ofStatus))
  for (const [name, { freeBytes, refuseBytes }] of space) {
    if (freeBytes >= 2 * refuseBytes) continue
    const isUrgent = freeBytes < refuseBytes
    const what = isUrgent
      ? `${name} takes no writes: its disk is full`
      : `The disk of ${name} is nearly full`
    found.push({ isUrgent, what, do: "make room on it" })
  }
  const waiting = new Map(
    statuses.flatMap((status) => status.waiting ?? []).map((node) => [node.nodeName, node.address])
  )
  for (const [name, address] of waiting) {
    const what = `${name} waits to be let in`
    const add = ShellCommand.of("sealog", "member", "add", `${name}=${address}`)
    found.push({ isUrgent: false, what, do: add })
  }
  if (encryption.some(({ status }) => status?.keys.some(({ isExposed }) => isExposed === true))) {
    const what = "Somebody may know a data key who should not"
    found.push({
      isUrgent: true,
      what,
      do: "rotate the data keys, then seal anew: sealog encryption rewrite"
    })
  }
  return [...found, ...ofPhases(statuses), ...ofRemains(answers)]
    .map((each) => ({ ...each, what: PrintableText.inLine(each.what) }))
    .toSorted((one, other) => Number(other.isUrgent) - Number(one.isUrgent))
}

export const of = (answers: Answers): ClusterView => {
  const { encryption, members, statuses } = answers
  const nodes = members.map((member) => nodeOf(member, answers))
  const phases = statuses.map(({ phase }) => phase)
  const cutovers = encryption.flatMap(({ nodeName, status }) =>
    status?.lastCutover === undefined ? [] : [{ ...status.lastCutover, by: nodeName }]
  )
  return {
    clusterId: statuses[0]?.clusterId,
    phase: phases.length === 0 ? undefined : Math.min(...phases),
    hasOldInClear: hasOldInClear(answers),
    nodes,
    cutover: cutovers.toSorted((one, other) => other.term - one.term)[0],
    attention: attentionTo(answers, nodes)
  }
}
