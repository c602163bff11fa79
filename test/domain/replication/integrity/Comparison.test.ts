/** SPEC §26: which member is wrong. */
import { describe, expect, it } from "vitest"
import type { MemberId } from "../../../../src/domain/Ids.ts"
import * as Comparison from "../../../../src/domain/replication/integrity/Comparison.ts"

const ids = (...numbers: Array<number>) => numbers as Array<MemberId>
const electorate = (voterCount: number, ...trusted: Array<number>) => ({
  voterCount,
  trusted: new Set(ids(...trusted))
})
const three = electorate(3, 1, 2, 3)
const pagesOf = (rows: ReadonlyArray<Record<string, string>>, written: Array<string> = []) =>
  new Map(
    rows.map((byKey, at) => [
      (at + 1) as MemberId,
      { keys: Object.keys(byKey), digests: Object.values(byKey), written: at === 0 ? written : [] }
    ])
  )

describe("the integrity check that compares rows between members", () => {
  // One letter for each member's row: `-` is no row, and `!` a row that fails its own checks.
  it.each([
    ["aaa", three, ""],
    ["baa", three, "1 outvoted"],
    ["a-a", three, "2 outvoted"],
    ["--a", three, "3 outvoted"],
    ["abc", three, "1 differs, 2 differs, 3 differs"],
    ["!aa", three, ""],
    ["!!a", three, ""],
    ["ab", three, "1 differs, 2 differs"],
    ["aab", electorate(3, 1, 3), "1 differs, 2 differs, 3 differs"],
    ["aab", electorate(5, 1, 2, 3), "1 differs, 2 differs, 3 differs"],
    ["aab", electorate(3), "1 differs, 2 differs, 3 differs"],
    ["ab", electorate(1, 1), "1 differs, 2 differs"],
    ["aabbb", three, "3 outvoted, 4 outvoted, 5 outvoted"]
  ])(
    "marks a differing member as `outvoted` if a trusted majority agrees, and otherwise all as `differs`: one letter per member, %s (case %#)",
    (letters, voters, expected) => {
      const rows = [...letters].map((letter) =>
        letter === "-" ? {} : { k: letter.replace("!", "") }
      )
      const { differences } = Comparison.compare(pagesOf(rows), voters)
      expect(differences.map(({ member, problem }) => `${member} ${problem}`).join(", ")).toBe(
        expected
      )
    }
  )

  it("skips rows that were written during the check, and rows beyond the last key that every member has reached", () => {
    const pages = pagesOf(
      [
        { a: "1", b: "1" },
        { a: "2", b: "1", c: "1" }
      ],
      ["a"]
    )
    expect(Comparison.compare(pages, three)).toEqual({
      last: "b",
      comparedCount: 1,
      writtenCount: 1,
      differences: []
    })
  })
})

it.each([
  [true, [2, 3], "outvoted"],
  [true, [3], "differs"],
  [false, [1, 2], "equal"],
  [false, [1], undefined],
  [false, [2, 3], undefined]
])(
  "the integrity verdict on member 1 of three depends on which members agree: its rows differ: %s, agreeing members: %j, verdict: %s",
  (hasDifference, agreeing, verdict) => {
    const cluster = { agreeing: ids(...agreeing), memberCount: 3 }
    expect(Comparison.verdictOf({ id: 1 as MemberId, hasDifference }, cluster, three)).toBe(verdict)
  }
)
