/** What a command says about members that do not answer. */
import { expect, it } from "vitest"
import * as Health from "../../../src/domain/server/api/Health.ts"
import * as QuorumDiagnosis from "../../../src/layers/command/QuorumDiagnosis.ts"

/** `V` is a voter and `L` is a learner. Lower case means that the member does not answer. */
const membersOf = (letters: string): ReadonlyArray<Health.Presence> =>
  [...letters].map((letter, at) => ({
    nodeName: `n${at + 1}`,
    votes: letter.toUpperCase() === "V",
    isReachable: letter === letter.toUpperCase()
  }))

it.each([
  ["V", true],
  ["VVv", true],
  ["Vll", true],
  ["Vv", false],
  ["VVvv", false],
  ["VvvLL", false],
  ["", false]
])(
  "`hasQuorum` is true only if a majority of the voters is reachable: %j gives %s (V voter, L learner, lower case unreachable)",
  (letters, hasQuorum) => {
    expect(Health.hasQuorum(membersOf(letters))).toBe(hasQuorum)
  }
)

it("a command's message about unreachable members names each of them, and says so if the quorum is lost", () => {
  const sentenceOf = (letters: string) => QuorumDiagnosis.sentenceOf("n1", membersOf(letters))
  expect(sentenceOf("VVV")).toBeUndefined()
  expect(sentenceOf("VVv")).toBe("n3 does not answer")
  expect(sentenceOf("VVvl")).toBe("n3, n4 do not answer")
  expect(sentenceOf("Vvv")).toMatch(
    /^n1 cannot reach a quorum: 2 of 3 voters do not .* Start n2, n3,/
  )
})
