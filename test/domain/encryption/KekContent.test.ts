/** SPEC §4: every accepted encoding of a key, and content that is not a key. */
import { describe, expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import * as KekContent from "../../../src/domain/encryption/KekContent.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"

const numbers = seededNumbers(23)
const random = (size: number) => Buffer.from(Array.from({ length: size }, () => numbers.below(256)))

/** This key has extreme byte values, and characters that differ between the two base64 alphabets. */
const key = Buffer.from(`fbefbe${"00ff7f80".repeat(7)}3e`, "hex")
const hex = key.toString("hex")
const base64 = key.toString("base64")
const utf16 = (text: string) => Buffer.from(`\ufeff${text}`, "utf16le")
const ascii = (text: string) => Buffer.from(text, "latin1")

const texts: ReadonlyArray<readonly [string, Buffer]> = [
  ["hexadecimal digits", ascii(hex)],
  ["upper-case hexadecimal digits with a line ending", ascii(`${hex.toUpperCase()}\n`)],
  ["the output of xxd -p", ascii(`${hex.slice(0, 60)}\n${hex.slice(60)}\n`)],
  ["the output of od", ascii(hex.replace(/../g, " $&"))],
  ["base64", ascii(base64)],
  ["base64 with a Windows line ending", ascii(`${base64}\r\n`)],
  ["base64 without its padding", ascii(base64.replace("=", ""))],
  ["base64url", ascii(key.toString("base64url"))],
  ["base64url with padding and white space", ascii(`\t ${key.toString("base64url")}= \n\n`)],
  ["text with a byte order mark", Buffer.from(`\ufeff${base64}\n`)],
  ["UTF-16, as a Windows shell writes it", utf16(`${base64}\r\n`)],
  ["UTF-16 in the other byte order", utf16(hex).swap16()],
  ["UTF-16 without a byte order mark", utf16(`${hex}\r\n`).subarray(2)]
]

describe("the content of a KEK file or other KEK source (SPEC §4)", () => {
  it.each(texts)("decodes to the 32-byte key if it is written as %s", (_, content) => {
    const read = Result.getOrThrow(KekContent.decode(content))
    expect(read.equals(key)).toBe(true)
    expect(read.buffer.byteLength, "a buffer of its own").toBe(32)
    expect(Result.getOrThrow(KekContent.decodeText(content)).equals(key)).toBe(true)
  })

  it("decodes to the same key from hex, base64 and base64url", () => {
    for (let at = 0; at < 200; at++) {
      const bytes = random(32)
      for (const encoding of ["hex", "base64", "base64url"] as const) {
        const content = ascii(`${bytes.toString(encoding)}\n`)
        expect(Result.getOrThrow(KekContent.decode(content)).equals(bytes)).toBe(true)
      }
    }
  })

  it("is used as the raw key if it has exactly 32 bytes, even if it looks like text", () => {
    for (const content of [random(32), ascii(hex.slice(0, 32)), ascii(`${"A".repeat(31)}\n`)]) {
      expect(Result.getOrThrow(KekContent.decode(content)).equals(content)).toBe(true)
      expect(KekContent.decodeText(content)._tag).toBe("Failure")
    }
  })

  it.each([
    [Buffer.alloc(0), "wrongSize", "0 bytes"],
    [ascii("\n"), "wrongSize", "1 byte, ending in a line feed"],
    [random(31), "wrongSize", "31 bytes"],
    [Buffer.concat([key, ascii("\n")]), "wrongSize", "33 bytes, ending in a line feed"],
    [
      Buffer.concat([key, ascii("\r\n")]),
      "wrongSize",
      "34 bytes, ending in a carriage return and a line feed"
    ],
    [
      ascii(`${hex.slice(0, 32)}\n`),
      "wrongSize",
      "33 bytes, ending in a line feed: 32 hexadecimal digits instead of 64"
    ],
    [ascii(`${hex}00`), "wrongSize", "66 bytes: 66 hexadecimal digits instead of 64"],
    [ascii(hex.slice(1)), "wrongSize", "63 bytes: 63 hexadecimal digits instead of 64"],
    [
      ascii(random(33).toString("base64")),
      "wrongSize",
      "44 bytes: base64 that decodes to 33 bytes"
    ],
    [ascii(base64.slice(0, 42)), "wrongSize", "42 bytes: base64 that decodes to 31 bytes"],
    [ascii(`"${base64}"`), "notBase64", "46 bytes: text that is neither hexadecimal nor base64"],
    [ascii(`${base64}==`), "notBase64", "46 bytes: text that is neither hexadecimal nor base64"],
    [ascii(`+${base64.slice(1, 42)}_`), "notBase64", "43 bytes: text that is neither"],
    [Buffer.alloc(KekContent.bytesMax + 1, 65), "wrongSize", "more than 1024 bytes"]
  ] as const)(
    "is refused with a description of its size and form if it is not a 32-byte key in a known encoding (case %#)",
    (content, reason, detail) => {
      const problem = KekContent.decode(content)
      if (Result.isSuccess(problem)) return expect.unreachable()
      expect(problem.failure.reason).toBe(reason)
      expect(problem.failure.detail.startsWith(detail), problem.failure.detail).toBe(true)
    }
  )
})
