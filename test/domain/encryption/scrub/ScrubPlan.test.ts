/** SPEC §18: which members rewrite their files, in which order, and what blocks a scrub. */
import { describe, expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import * as ScrubPlan from "../../../../src/domain/encryption/scrub/ScrubPlan.ts"
import type { LogIndex, MemberId, NodeName } from "../../../../src/domain/Ids.ts"

const at = (index: number) => index as LogIndex
const cutover = { again: false, cutoverIndex: at(100), through: at(100) }

const ready = { isClean: false, neededBytes: 10, freeBytes: 10 }

const member = (id: number, more: Partial<ScrubPlan.Seen> = {}): ScrubPlan.Seen => ({
  id: id as MemberId,
  nodeName: `n${id}` as NodeName,
  isLeader: false,
  match: at(100),
  answer: ready,
  ...more
})

const refusalOf = (
  members: ReadonlyArray<ScrubPlan.Seen>,
  options: Parameters<typeof ScrubPlan.planOf>[1] = cutover
) => Result.getOrThrow(Result.flip(ScrubPlan.planOf(members, options)))

describe("the plan for a scrub, which replaces files that may hold old plaintext,", () => {
  it("puts the leader last, and marks the members that are already clean", () => {
    const members = [
      member(1, { isLeader: true }),
      member(3),
      member(2, { answer: { ...ready, isClean: true } })
    ]
    const plan = Result.getOrThrow(ScrubPlan.planOf(members, cutover))
    expect(plan.map(({ isClean, nodeName }) => [nodeName, isClean])).toEqual([
      ["n2", true],
      ["n3", false],
      ["n1", false]
    ])
  })

  it("is refused with ScrubTooEarly before the cutover", () => {
    expect(refusalOf([member(1)], { again: false, cutoverIndex: at(0), through: at(0) })._tag).toBe(
      "ScrubTooEarly"
    )
  })

  it("is refused if members lag or do not respond, and the error names each of them", () => {
    const refusal = refusalOf([
      member(1),
      member(2, { match: at(99) }),
      member(3, { answer: { reason: "silent", detail: "no answer" } })
    ])
    expect(refusal).toMatchObject({
      _tag: "ScrubHeldUp",
      nodes: [
        { nodeName: "n2", reason: "lagging" },
        { nodeName: "n3", reason: "silent", detail: "no answer" }
      ]
    })
    expect(refusal.message).toMatch(/n2 still needs entries.*n3 does not answer/)
  })

  it("is refused with ScrubSpaceLow if a member lacks disk space, unless that member's files need no replacement", () => {
    const full = { ...ready, freeBytes: 9 }
    expect(refusalOf([member(1), member(2, { answer: full })])).toMatchObject({
      _tag: "ScrubSpaceLow",
      nodeName: "n2",
      neededBytes: 10,
      freeBytes: 9
    })
    const clean = [member(1, { answer: { ...full, isClean: true } })]
    expect(Result.isSuccess(ScrubPlan.planOf(clean, cutover))).toBe(true)
    expect(refusalOf(clean, { ...cutover, again: true })._tag).toBe("ScrubSpaceLow")
  })

  it("counts a member as clean only if both its log file and its state file were created after they last held plaintext", () => {
    const isClean = (log: number | undefined, state: number | undefined) =>
      ScrubPlan.isClean(
        { log: log as LogIndex, state: state as LogIndex },
        { cutoverIndex: at(100), sealedSince: at(120) }
      )
    expect(isClean(101, 120)).toBe(true)
    expect(isClean(100, 120)).toBe(false)
    expect(isClean(101, 119)).toBe(false)
    expect(isClean(undefined, 120)).toBe(false)
    expect(isClean(101, undefined)).toBe(false)
  })
})
