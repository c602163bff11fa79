import { describe, expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import * as KekContent from "../../../src/domain/encryption/KekContent.ts"
import * as RecoveryKey from "../../../src/domain/encryption/RecoveryKey.ts"

const entropy = Uint8Array.from({ length: 16 }, (_, at) => 0xf0 + at)
const text = RecoveryKey.textOf(entropy)
const read = (content: string) => KekContent.decode(Buffer.from(content))

describe("a recovery key", () => {
  it("has eight groups of six digits, and gives the same KEK with or without separators", () => {
    // 11 × f0f1, 11 × f2f3, …
    expect(text).toBe("678491-684145-689799-695453-701107-706761-712415-718069")
    const kek = Buffer.from(RecoveryKey.kekOf(entropy))
    for (const typed of [text, ` ${text}\n`, text.replaceAll("-", " "), text.replaceAll("-", "")]) {
      expect(Result.getOrThrow(read(typed))).toEqual(kek)
    }
  })

  it("with a wrong digit or two swapped digits is refused as mistyped, and the error names the six-digit group with the wrong digit", () => {
    for (let at = 0; at < text.length; at++) {
      if (text[at] === "-") continue
      const group = Math.floor(at / 7) + 1
      for (let digit = 0; digit <= 9; digit++) {
        if (`${digit}` === text[at]) continue
        const typed = `${text.slice(0, at)}${digit}${text.slice(at + 1)}`
        const detail = expect.stringContaining(`group ${group} of`)
        expect(Result.getFailure(read(typed))).toMatchObject({
          value: { reason: "mistyped", detail }
        })
      }
      const [one, next] = [text[at], text[at + 1]]
      if (next === undefined || next === "-" || next === one) continue
      const typed = `${text.slice(0, at)}${next}${one}${text.slice(at + 2)}`
      expect(Result.getFailure(read(typed))).toMatchObject({ value: { reason: "mistyped" } })
    }
  })

  it("is not recognised if it has the wrong length", () => {
    expect(RecoveryKey.read(Buffer.from(text.slice(0, -1)))).toBeUndefined()
    expect(RecoveryKey.read(Buffer.from(`${text}0`))).toBeUndefined()
  })
})
