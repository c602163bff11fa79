/** The file of tokens: every line counts, or the file is refused with that line. */
import { describe, expect, it } from "vitest"
import * as HttpTokens from "../../../src/layers/http/Tokens.ts"

const [one, other] = ["one-token-of-enough-letters", "other-token-of-enough-letters"]
const parsed = (text: string) => {
  const result = HttpTokens.parse(text)
  return result._tag === "Success" ? result.success : result.failure
}

describe("for the access tokens of the HTTP gateway", () => {
  it("`find` returns the named entry of the token file for an exact token, and nothing for a partial match", () => {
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
    ["", "it contains no tokens"],
    ["# nobody", "it contains no tokens"],
    ["a", "line 1: expected a token after the name"],
    [`a ${one}\nb short`, "line 2: a token must have at least 22 characters"],
    [`a ${one}\na ${other}`, "line 2: the name a is already in use"],
    [`a ${one} write`, "line 1: only `read` may follow a token"]
  ])("parsing refuses the invalid token file %j with the reason %j", (text, reason) => {
    expect(parsed(text)).toBe(reason)
  })

  it("`draw` generates a different token each time, which is valid in a token file", () => {
    const drawn = HttpTokens.draw()
    expect(parsed(`a ${drawn}`)).toHaveLength(1)
    expect(HttpTokens.draw()).not.toBe(drawn)
  })
})
