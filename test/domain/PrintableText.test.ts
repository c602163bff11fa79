import { describe, expect, it } from "vitest"
import * as PrintableText from "../../src/domain/PrintableText.ts"

const escape = "\u001b"
const escapeInOneByte = "\u009b"
const rightToLeft = "\u202e"

describe("PrintableText", () => {
  it("escapes terminal control characters, and keeps all other characters", () => {
    const text = `${escape}]0;title\u0007 ${escapeInOneByte}2J ${rightToLeft}txt é 漢 🎉`
    expect(PrintableText.inLine(text)).toBe("\\u001b]0;title\\u0007 \\u009b2J \\u202etxt é 漢 🎉")
    expect(PrintableText.inLine("a\nb\tc\u2028d")).toBe("a\\u000ab\\u0009c\\u2028d")
    expect(PrintableText.lines("a\nb\tc\rd")).toBe("a\nb\tc\\u000dd")
  })

  it("escapes a line of JSON so that it still parses to the same value", () => {
    const value = { [`k${rightToLeft}`]: `${escape} ${escapeInOneByte} \n "quoted"` }
    const line = PrintableText.lines(JSON.stringify(value))
    expect(line).toMatch(/^[ -~]+$/)
    expect(JSON.parse(line)).toEqual(value)
  })

  it("puts a text in quotes only if it contains a control character that must be escaped", () => {
    expect(PrintableText.quotedIfNeeded('say "hi"')).toBe('say "hi"')
    expect(PrintableText.quotedIfNeeded(`${escapeInOneByte}"`)).toBe('"\\u009b\\""')
  })

  it("escapes control characters in the nested strings of an event's fields", () => {
    const error = new Error("stays")
    const fields = { a: [`${escape}c`, 1], b: { c: escape }, error }
    expect(PrintableText.within(fields)).toEqual({
      ...{ a: ["\\u001bc", 1], b: { c: "\\u001b" } },
      error
    })
  })
})
