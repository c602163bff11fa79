/** The file of tokens: every line counts, or the file is refused with that line. */
import { describe, expect, it } from "vitest"
import * as HttpTokens from "../../../src/layers/http/Tokens.ts"

const [one, other] = ["one-token-of-enough-letters", "other-token-of-enough-letters"]
const parsed = (text: string) => {
  const result = HttpTokens.parse(text)
  return result._tag === "Success" ? result.success : result.failure
}

describe("HttpTokens", () => {
  it("finds whose a token is, and no part of one", () => {
    const tokens = parsed(`# callers\na ${one}\n\n  b\t${other} read  \n`)
    if (typeof tokens === "string") throw new Error(tokens)
    expect(tokens.map(({ mayWrite, name }) => [name, mayWrite])).toEqual([
      ["a", true],
      ["b", false]
    ])
    expect(HttpTokens.find(tokens, one)?.name).toBe("a")
    expect(HttpTokens.find(tokens, other)?.name).toBe("b")
    for (const wrong of ["", one.slice(1), `${one} `, `${one}x`]) {
      expect(HttpTokens.find(tokens, wrong)).toBeUndefined()
    }
  })

  it.each([
    ["", "it has no token"],
    ["# nobody", "it has no token"],
    ["a", "line 1: a name has a token behind it"],
    [`a ${one}\nb short`, "line 2: a token has 22 characters at least"],
    [`a ${one}\na ${other}`, "line 2: a is there already"],
    [`a ${one} write`, "line 1: behind a token may be `read`, and nothing else"]
  ])("refuses %j", (text, reason) => {
    expect(parsed(text)).toBe(reason)
  })

  it("draws one that it would take", () => {
    const drawn = HttpTokens.draw()
    expect(parsed(`a ${drawn}`)).toHaveLength(1)
    expect(HttpTokens.draw()).not.toBe(drawn)
  })
})
