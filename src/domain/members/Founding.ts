/**
 * What the founder of a cluster knows while it waits for the others of its list (SPEC §3, §15).
 *
 * Immutable. What must never happen here: a founding with a node that was not there, or with one data
 * directory twice. Proof: `Founding.test.ts`.
 */
import type { WriterIdentity } from "../encryption/WriterIdentity.ts"
import type { MemberId, NodeName, Pin, Term } from "../Ids.ts"
import type { AdmissionAnswer, AdmissionRefusedReason } from "../peer/AdmissionAnswer.ts"
import * as BootstrapList from "../peer/BootstrapList.ts"
import type { Introduction } from "../peer/Introduction.ts"
import * as FounderAbility from "./FounderAbility.ts"
import type { Member } from "./Member.ts"

/** Of the first entries. No leader has it: the first election is for a later term. */
export const term = 1 as Term

export interface Founding {
  readonly list: BootstrapList.BootstrapList
  readonly founder: Founder
  /** The other nodes, each with the newest data directory that came under its name. */
  readonly introduced: ReadonlyMap<NodeName, Introduced>
}

interface Introduced extends Pick<Member, "incarnation" | "pin"> {
  readonly hasKek: boolean
  readonly ability: FounderAbility.FounderAbility
}

export interface Founder extends WriterIdentity {
  readonly pin?: Pin | undefined
  readonly ability?: FounderAbility.FounderAbility | undefined
}

export const begin = (list: BootstrapList.BootstrapList, founder: Founder): Founding => ({
  list,
  founder,
  introduced: new Map()
})

/** Takes an introduction in, or leaves everything as it is if it is refused. */
export function introduce(
  founding: Founding,
  { hasKek, incarnation, listDigest, nodeName, pin, softwareVersion }: Introduction
): { readonly founding: Founding; readonly answer: AdmissionAnswer } {
  const { founder, introduced, list } = founding
  const refused = (reason: AdmissionRefusedReason) => ({
    founding,
    answer: { _tag: "Refused", reason } as const
  })
  const waiting = { _tag: "Waiting", leader: undefined } as const
  // It joins; who leads will be known once there is a cluster.
  if (listDigest === undefined) return { founding, answer: waiting }
  const isListed = list.some((listed) => listed.nodeName === nodeName)
  if (listDigest !== BootstrapList.digestOf(list) || !isListed) return refused("otherBootstrapList")
  if (nodeName === founder.nodeName) return refused("nameTaken")
  const others = [...introduced].filter(([name]) => name !== nodeName)
  const isCopy = [founder, ...others.map(([, known]) => known)].some(
    (known) => known.incarnation === incarnation || (pin !== undefined && known.pin === pin)
  )
  if (isCopy) return refused("directoryCopied")
  const ability = FounderAbility.parse(softwareVersion)
  // It has a key, and shows it the next time: a busy machine may have cut it short.
  if (founder.pin !== undefined && pin === undefined && ability !== undefined) {
    return { founding, answer: waiting }
  }
  const next = new Map(introduced).set(nodeName, {
    ...{ incarnation, pin, hasKek },
    ability: ability ?? FounderAbility.unsaid
  })
  return { founding: { ...founding, introduced: next }, answer: waiting }
}

/** Who has not come yet, in the order of the list. */
export const missing = ({ founder, introduced, list }: Founding): ReadonlyArray<NodeName> =>
  list
    .map(({ nodeName }) => nodeName)
    .filter((name) => name !== founder.nodeName && !introduced.has(name))

/** The newest level that all of them read. */
export const levelOf = ({ founder, introduced }: Founding, own: number): number =>
  Math.min(
    founder.ability?.level ?? own,
    ...[...introduced.values()].map(({ ability }) => ability.level)
  )

/**
 * Why the nodes cannot begin sealed: some have no KEK, or another one. A cluster that begins so would stop at
 * its first entries. `undefined`: they can, or none of them has a KEK.
 */
export function kekConflict({ founder, introduced }: Founding): string | undefined {
  const own = founder.ability?.kekId
  const others = [...introduced].map(([nodeName, { ability, hasKek }]) => ({
    nodeName,
    hasKek,
    isOther: hasKek && own !== undefined && ability.kekId !== undefined && ability.kekId !== own
  }))
  if (own === undefined && others.every(({ hasKek }) => !hasKek)) return undefined
  const without = [
    ...(own === undefined ? [founder.nodeName] : []),
    ...others.filter(({ hasKek }) => !hasKek).map(({ nodeName }) => nodeName)
  ]
  const different = others.filter(({ isOther }) => isOther).map(({ nodeName }) => nodeName)
  const problems = [
    ...(without.length === 0 ? [] : [`no KEK: ${without.join(", ")}`]),
    ...(different.length === 0
      ? []
      : [`another KEK than ${founder.nodeName}: ${different.join(", ")}`])
  ]
  return problems.length === 0
    ? undefined
    : `the cluster is not founded, because its nodes must have the same KEK (${problems.join("; ")}); restart these nodes with that KEK, or ${founder.nodeName} with --begin-in-plaintext`
}

/**
 * The first voters, with the ids 1, 2, … in the order of the list; `undefined` while one is missing. They
 * have pins if each of them has shown a key: members with pins do not talk to one without.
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
