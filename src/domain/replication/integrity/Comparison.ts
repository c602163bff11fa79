/**
 * Compares the members' pages, and decides which member is wrong (SPEC §26). The leader has no extra weight,
 * and a member that did not answer agrees with nobody. Proof: `Comparison.test.ts`.
 */
import type { MemberId } from "../../Ids.ts"
import { damaged, type Page } from "./PageDigests.ts"

export interface Electorate {
  /** The voters whose rows count: those without a mark. Empty during a change of the membership. */
  readonly trusted: ReadonlySet<MemberId>
  /** The number of all voters, including the marked and the silent ones. */
  readonly voterCount: number
}

export interface Difference {
  readonly key: string
  readonly member: MemberId
  readonly problem: "outvoted" | "differs"
}

export interface Compared {
  /** The last key that all pages cover, or `undefined` if the table has ended on every member. */
  readonly last: string | undefined
  readonly comparedCount: number
  /** The rows that were left out, because they were written during the step. */
  readonly writtenCount: number
  readonly differences: ReadonlyArray<Difference>
}

/** One voter is never enough: its own disk may be the damaged one. */
export function isMajority(members: Iterable<MemberId>, electorate: Electorate): boolean {
  const count = [...members].filter((member) => electorate.trusted.has(member)).length
  return count >= 2 && 2 * count > electorate.voterCount
}

/** All pages must answer the same request. */
export function compare(pages: ReadonlyMap<MemberId, Page>, electorate: Electorate): Compared {
  const all = [...pages.values()]
  const last = all.flatMap(({ keys }) => keys.at(-1) ?? []).sort()[0]
  const written = new Set(all.flatMap((page) => page.written))
  const keys = [...new Set(all.flatMap((page) => page.keys))].filter((key) => key <= last!)
  const stable = keys.filter((key) => !written.has(key))
  const members = [...pages.keys()]
  const rows = all.map((page) => new Map(page.keys.map((key, at) => [key, page.digests[at]])))
  const differences = stable.flatMap((key): ReadonlyArray<Difference> => {
    const digests = rows.map((byKey) => byKey.get(key))
    if (digests.every((digest) => digest === digests[0])) return []
    const sides = Map.groupBy(members, (_, at) => digests[at])
    // A row that fails its own checks is reported by its member's scan.
    sides.delete(damaged)
    if (sides.size < 2) return []
    const right = [...sides.values()].find((side) => isMajority(side, electorate))
    const problem = right === undefined ? "differs" : "outvoted"
    const others = [...sides.values()].filter((side) => side !== right).flat()
    return others.map((member) => ({ key, member, problem }))
  })
  const comparedCount = stable.length
  return { last, differences, comparedCount, writtenCount: keys.length - comparedCount }
}

/** Returns the differences of `second` that `first` has too. */
export function repeated(first: Compared, second: Compared): ReadonlyArray<Difference> {
  const textOf = ({ key, member }: Difference) => `${member} ${key}`
  const earlier = new Set(first.differences.map(textOf))
  return second.differences.filter((difference) => earlier.has(textOf(difference)))
}

export const verdicts = ["equal", "differs", "outvoted"] as const
export type Verdict = (typeof verdicts)[number]

/**
 * Returns the verdict on a member, or `undefined` if too few answered. `agreeing` are the members that
 * answered to the end without any difference. A member stops when it is outvoted, so that verdict needs a
 * majority that was right about every row.
 */
export function verdictOf(
  member: { readonly id: MemberId; readonly hasDifference: boolean },
  cluster: { readonly agreeing: ReadonlyArray<MemberId>; readonly memberCount: number },
  electorate: Electorate
): Verdict | undefined {
  const { agreeing, memberCount } = cluster
  const hasMajority = isMajority(agreeing, electorate)
  if (member.hasDifference) return hasMajority ? "outvoted" : "differs"
  const isSettled = hasMajority || agreeing.length === memberCount
  return isSettled && agreeing.includes(member.id) ? "equal" : undefined
}
