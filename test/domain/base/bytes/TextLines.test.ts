import { describe, expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import * as TextLines from "../../../../src/domain/base/bytes/TextLines.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import { failureOf } from "./Decoding.ts"

const text = 'first\nsecond, Zürich 😀\n\n{"last":1}\n'

const bigEndian = (original: string) => Buffer.from(original, "utf16le").swap16()
const withMark = (mark: ReadonlyArray<number>, bytes: Buffer) =>
  Buffer.concat([Uint8Array.from(mark), bytes])

/** Returns a text in each encoding that editors and shells save. */
const saved = (original: string): ReadonlyArray<readonly [how: string, bytes: Buffer]> => [
  ["UTF-8", Buffer.from(original)],
  ["UTF-8 with a mark", withMark([0xef, 0xbb, 0xbf], Buffer.from(original))],
  ["UTF-16 LE with a mark", withMark([0xff, 0xfe], Buffer.from(original, "utf16le"))],
  ["UTF-16 BE with a mark", withMark([0xfe, 0xff], bigEndian(original))]
]

const reading = (pieces: ReadonlyArray<Uint8Array>, lineBytesMax = 1_000) => {
  const reader = new TextLines.SavedTextReader({ lineBytesMax })
  const lines: Array<TextLines.Line> = []
  const takeAll = () => {
    for (;;) {
      const line = reader.next()
      if (Result.isFailure(line)) return line.failure
      if (line.success === undefined) return undefined
      lines.push(line.success)
    }
  }
  for (const piece of pieces) {
    reader.feed(piece)
    const failure = takeAll()
    if (failure !== undefined) return { lines, failure }
  }
  reader.end()
  return { lines, failure: takeAll() }
}

const refusalOf = (bytes: Uint8Array) => {
  const { line, message, reason } = failureOf(TextLines.decode(bytes))
  expect(message).toMatch(new RegExp(`^line ${line} .*; `))
  return `${line} ${reason}`
}

describe("decoding a text file", () => {
  it("gives the same text for UTF-8, and for UTF-16 with a BOM, with LF or CR LF", () => {
    for (const ends of ["\n", "\r\n"]) {
      for (const [how, bytes] of saved(text.replaceAll("\n", ends))) {
        expect(Result.getOrThrow(TextLines.decode(bytes)), how).toBe(text)
      }
    }
  })

  it("preserves the content of each line, and needs no final line break", () => {
    for (const original of [
      "",
      "a",
      "a\rb",
      "\u{feff}a",
      "a\u{feff}",
      "a\u{fffd}",
      "\n\n",
      " a\t"
    ]) {
      const bytes = withMark([0xef, 0xbb, 0xbf], Buffer.from(original))
      expect(Result.getOrThrow(TextLines.decode(bytes))).toBe(original)
    }
  })

  it("returns the same numbered lines however the input is split into chunks", () => {
    const { below } = seededNumbers(3)
    const expected = text.split("\n").map((line, at) => ({ number: at + 1, text: line }))
    for (const [how, bytes] of saved(text.replaceAll("\n", "\r\n"))) {
      for (const size of [1, 2, 3, 5, 1000]) {
        const pieces: Array<Uint8Array> = []
        for (let from = 0; from < bytes.length; ) {
          const until = from + below(size + 1)
          pieces.push(bytes.subarray(from, until))
          from = until
        }
        expect(reading(pieces), `${how} in pieces of ${size}`).toEqual({
          lines: expected,
          failure: undefined
        })
      }
    }
  })

  it("refuses an invalid encoding with the line number, instead of replacing characters", () => {
    const latin1 = Buffer.from("a\nb\nZürich\nc\n", "latin1")
    expect(refusalOf(latin1)).toBe("3 notUtf8")
    expect(reading([latin1]).lines.map(({ text }) => text)).toEqual(["a", "b"])
    const half = Buffer.from("\u{feff}a\nb\ud83d\n", "utf16le")
    expect(refusalOf(half)).toBe("2 notUtf16")
    expect(refusalOf(half.swap16())).toBe("2 notUtf16")
    expect(refusalOf(Buffer.from("\u{feff}a\nbc", "utf16le").subarray(0, -1))).toBe("2 notUtf16")
    expect(refusalOf(Buffer.from("\u{feff}a\n\ud83d", "utf16le"))).toBe("2 notUtf16")
    expect(refusalOf(Buffer.from("a\nb", "utf16le"))).toBe("1 hasNul")
    expect(refusalOf(bigEndian("a\nb"))).toBe("1 hasNul")
    expect(refusalOf(Uint8Array.of(0xff, 0xfe, 0, 0, 0x61, 0, 0, 0))).toBe("1 hasNul")
    expect(refusalOf(Uint8Array.of(0, 0, 0xfe, 0xff, 0, 0, 0, 0x61))).toBe("1 hasNul")
    expect(refusalOf(Uint8Array.of(0x1f, 0x8b, 8, 0, 0, 0))).toBe("1 notUtf8")
  })

  it("keeps a replacement character that the text really holds", () => {
    for (const [how, bytes] of saved("a\ufffdb"))
      expect(Result.getOrThrow(TextLines.decode(bytes)), how).toBe("a\ufffdb")
  })

  it("refuses a line that exceeds the length limit", () => {
    const pieces = Array.from({ length: 5 }, () => Buffer.alloc(300, "a"))
    const { failure, lines } = reading([Buffer.from("short\n"), ...pieces])
    expect(lines).toEqual([{ number: 1, text: "short" }])
    expect(failure).toMatchObject({ line: 2, reason: "lineTooLong" })
    const whole = reading([Buffer.from(`${"a".repeat(1_000)}\n`)])
    expect(whole.failure).toMatchObject({ line: 1, reason: "lineTooLong" })
    expect(reading([Buffer.from(`${"a".repeat(999)}\n`)]).failure).toBeUndefined()
  })
})
