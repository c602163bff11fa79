/**
 * The state of a cluster's founder while it waits for the other nodes of its bootstrap list (SPEC §3, §15).
 *
 * The state is immutable. A cluster is founded only after every listed node has introduced itself. A node is
 * refused if its data directory is a copy of another listed node's directory. Proof: `Founding.test.ts`.
 */
import * as Compatibility from "../../Compatibility.ts"
import type { WriterIdentity } from "../../encryption/WriterIdentity.ts"
import type { MemberId, NodeName, Pin, Term } from "../../Ids.ts"
import type {
  AdmissionAnswer,
  AdmissionRefusedReason
} from "../../replication/peer/AdmissionAnswer.ts"
import * as BootstrapList from "../../replication/peer/BootstrapList.ts"
import type { Introduction } from "../../replication/peer/Introduction.ts"
import * as FounderCapabilities from "./FounderCapabilities.ts"
import type { Member } from "./Member.ts"

/**
 * The Raft term of the entries that create a cluster. No leader is ever elected in this term, because the
 * first election uses a later term.
 */
export const term = 1 as Term

export interface Founding {
  readonly list: BootstrapList.BootstrapList
  readonly founder: Founder
  /** The latest introduction from each of the other nodes, by name. */
  readonly introduced: ReadonlyMap<NodeName, Introduced>
}

interface Introduced extends Pick<Member, "incarnation" | "pin"> {
  readonly hasKek: boolean
  readonly ability: FounderCapabilities.FounderCapabilities
}

export interface Founder extends WriterIdentity {
  readonly pin?: Pin | undefined
  readonly ability?: FounderCapabilities.FounderCapabilities | undefined
}

export const begin = (list: BootstrapList.BootstrapList, founder: Founder): Founding => ({
  list,
  founder,
  introduced: new Map()
})

/** Records an introduction. A rejected introduction leaves the state unchanged. */
export function introduce(
  founding: Founding,
  { hasKek, incarnation, listDigest, nodeName, pin, softwareVersion }: Introduction
): { readonly founding: Founding; readonly answer: AdmissionAnswer } {
  const { founder, introduced, list } = founding
  const refuse = (reason: AdmissionRefusedReason) => ({
    founding,
    answer: { _tag: "Refused", reason } as const
  })
  if (Compatibility.isTooOld({ softwareVersion })) return refuse("protocolUnknown")
  const waiting = { _tag: "Waiting", leader: undefined } as const
  // A node without a bootstrap list wants to join an existing cluster. It must wait until there is a leader.
  if (listDigest === undefined) return { founding, answer: waiting }
  const isListed = list.some((entry) => entry.nodeName === nodeName)
  if (listDigest !== BootstrapList.digestOf(list) || !isListed) return refuse("otherBootstrapList")
  if (nodeName === founder.nodeName) return refuse("nameTaken")
  const others = [...introduced].filter(([name]) => name !== nodeName)
  const isCopy = [founder, ...others.map(([, node]) => node)].some(
    (node) => node.incarnation === incarnation || (pin !== undefined && node.pin === pin)
  )
  if (isCopy) return refuse("directoryCopied")
  const ability = FounderCapabilities.parse(softwareVersion)
  // If `ability` is defined, the node has a key pair. If `pin` is missing anyway, the node connected without
  // presenting its public key, which can happen on a busy machine. Let the node try again.
  if (founder.pin !== undefined && pin === undefined && ability !== undefined) {
    const why = "the founder has not received this node's key yet; trying again"
    return { founding, answer: { ...waiting, why } }
  }
  const next = new Map(introduced).set(nodeName, {
    incarnation,
    pin,
    hasKek,
    ability: ability ?? FounderCapabilities.defaults
  })
  return { founding: { ...founding, introduced: next }, answer: waiting }
}

/** Returns the nodes that have not introduced themselves yet, in the order of the list. */
export const missing = ({ founder, introduced, list }: Founding): ReadonlyArray<NodeName> =>
  list
    .map(({ nodeName }) => nodeName)
    .filter((name) => name !== founder.nodeName && !introduced.has(name))

/** Returns the highest cluster level (format version) that all founding nodes support. */
export const levelOf = ({ founder, introduced }: Founding, own: number): number =>
  Math.min(
    founder.ability?.level ?? own,
    ...[...introduced.values()].map(({ ability }) => ability.level)
  )

/**
 * Returns an error message if the founding nodes disagree about the KEK. A node with a missing or different
 * KEK would halt when it applied the cluster's first entries. Returns `undefined` if all nodes have the same
 * KEK, or if no node has a KEK.
 */
export function kekConflict({ founder, introduced }: Founding): string | undefined {
  const own = founder.ability?.kekId
  const others = [...introduced].map(([nodeName, { ability, hasKek }]) => ({
    nodeName,
    hasKek,
    isOther: hasKek && own !== undefined && ability.kekId !== undefined && ability.kekId !== own
  }))
  if (own === undefined && others.every(({ hasKek }) => !hasKek)) return undefined
  const nodesWithoutKek = [
    ...(own === undefined ? [founder.nodeName] : []),
    ...others.filter(({ hasKek }) => !hasKek).map(({ nodeName }) => nodeName)
  ]
  const different = others.filter(({ isOther }) => isOther).map(({ nodeName }) => nodeName)
  const problems = [
    ...(nodesWithoutKek.length === 0 ? [] : [`no KEK: ${nodesWithoutKek.join(", ")}`]),
    ...(different.length === 0
      ? []
      : [`KEK differs from ${founder.nodeName}'s: ${different.join(", ")}`])
  ]
  return problems.length === 0
    ? undefined
    : `cannot create the cluster: its nodes must have the same KEK (${problems.join("; ")}). Restart the listed nodes with the right KEK. To create an unencrypted cluster instead, restart ${founder.nodeName} with --begin-in-plaintext, or with beginSealed: false in a program`
}

/**
 * Returns the first voters, with the ids 1, 2, … in list order. Returns `undefined` until every node has
 * introduced itself. If any node has no pin (public key hash), no pins are recorded at all, because members
 * with pins would reject a member without a pin.
 */
export function voters(founding: Founding): ReadonlyArray<Member> | undefined {
  const { founder, introduced, list } = founding
  if (missing(founding).length > 0) return undefined
  const isPinned = [founder, ...introduced.values()].every(({ pin }) => pin !== undefined)
  return list.map(({ address, nodeName }, at) => {
    const { incarnation, pin } = nodeName === founder.nodeName ? founder : introduced.get(nodeName)!
    const id = (at + 1) as MemberId
    return { id, nodeName, incarnation, address, pin: isPinned ? pin : undefined }
  })
}
