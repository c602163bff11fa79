import { describe, expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import * as Limits from "../../../../src/domain/Limits.ts"
import type { ExportedEntry } from "../../../../src/domain/store/kv/ExportFormat.ts"
import { KeyValueReader } from "../../../../src/domain/store/kv/KeyValueLines.ts"
import { failureOf } from "../../base/bytes/Decoding.ts"

const read = (text: string | Uint8Array) => {
  const reader = new KeyValueReader()
  const first = reader.push(Buffer.from(text))
  const last = Result.isSuccess(first) ? reader.end() : first
  return Result.map(last, (entries) => [...Result.getOrElse(first, () => []), ...entries])
}
const hexOf = (entries: ReadonlyArray<ExportedEntry>) =>
  entries.map(({ key, value }) =>
    [key, value].map((bytes) => Buffer.from(bytes).toString("hex")).join(" ")
  )

describe("imported JSON lines of keys and values", () => {
  it("are parsed as text or base64, with fields in any order, and with or without a final line break", () => {
    const lines = [
      '{"key":"b","value":"Zürich"}',
      '{"value":"1","key":"a"}',
      "",
      '{"keyBase64":"/wA=","valueBase64":""}',
      '{"key":"c","value":"\\u0000\\ufffd"}'
    ]
    const expected = ["62 5ac3bc72696368", "61 31", "ff00 ", "63 00efbfbd"]
    for (const text of [lines.join("\n"), `${lines.join("\n")}\n`, lines.join("\r\n")]) {
      expect(hexOf(Result.getOrThrow(read(text)))).toEqual(expected)
      const utf16 = Buffer.from(`\u{feff}${text}`, "utf16le")
      expect(hexOf(Result.getOrThrow(read(utf16)))).toEqual(expected)
    }
    expect(Result.getOrThrow(read(""))).toEqual([])
  })

  it("may be the output of `kv range --json`, but are refused if a text field and its base64 field disagree", () => {
    const printed =
      '{"key":"a","keyBase64":"YQ==","value":"1","valueBase64":"MQ==","revision":3,"createRevision":1}'
    expect(hexOf(Result.getOrThrow(read(printed)))).toEqual(["61 31"])
    const changed = failureOf(read(printed.replace('"value":"1"', '"value":"2"')))
    expect(changed.message).toMatch(
      /^line 1 .* key to match keyBase64, and value to match valueBase64/
    )
  })

  it.each([
    "9007199254740993",
    "1.10",
    "-1E+400",
    "false",
    "[]",
    '{"2": null, "1": [{"value": "},\\"\\\\"}], "u": "\\u00fc"}'
  ])("keep a value that is not a JSON string as its exact JSON text: %s", (value) => {
    for (const line of [
      `{"key":"value\\":","value":${value}}`,
      ` { "valu\\u0065" : ${value} , "revision": {"value": 1}, "key": "a" } `
    ]) {
      expect(`${Buffer.from(Result.getOrThrow(read(line))[0]!.value)}`).toBe(value)
    }
  })

  it("are refused if a line is invalid, with an error that names the line and the field but quotes no input", () => {
    const secret = "s3cret"
    const cases: ReadonlyArray<readonly [line: string, where: string]> = [
      [secret, "(syntax): not JSON (remove comments"],
      [`{"key":"${secret}"}\r{}`, "(syntax): not JSON (lines end in CR alone"],
      [`{"key":"${secret}","value":""},`, "(syntax): not JSON (remove the comma"],
      [`{"key":"${secret}","value":NaN}`, "(syntax): not JSON (look for"],
      [`[{"key":"${secret}","value":""},`, "(syntax): expected one object per line"],
      [`"${secret}"`, "(top level)"],
      [`{"key":"${secret}"}`, "(top level): Expected value or valueBase64"],
      [`{"value":"${secret}"}`, "(top level): Expected key or keyBase64"],
      [`{"key":"${secret}","value":null}`, "(value): null is ambiguous"],
      [`{"key":17,"value":"${secret}"}`, "(key): "],
      [`{"key":"a","valueBase64":"${secret}!"}`, "(valueBase64): "],
      [`{"key":"a","value":"${secret}","lease":1}`, "(lease): "],
      [`{"key":"a","value":"${secret}\\ud83d"}`, "(value): Expected well-formed Unicode text"],
      [`{"key":"a","value":"${secret}"}`, "(key): line 1 has the same key"],
      [`{"key":"b","value":"${secret}","value":""}`, "(top level): a field occurs twice"],
      [
        `{"key":"b","value":"${secret}","ttlSeconds":5}`,
        "(ttlSeconds): this looks like a lifetime"
      ],
      [`{"key":"b","value":"","valuebase64":"${secret}"}`, "(valuebase64): this might hold the"],
      [`{"key":"b","value":"","KEY":"${secret}"}`, "(KEY): this might hold the"],
      [`{"key":"","value":"${secret}"}`, "(size): the key is empty"],
      [
        '{"format":"sealog-kv-export","version":1}',
        "(top level): this line is the header that `kv export` writes"
      ]
    ]
    for (const [line, where] of cases) {
      const refused = failureOf(read(`{"key":"a","value":""}\n\n${line}`))
      expect(refused.message, line).toContain(`line 3 is invalid ${where}`)
      expect(refused.message).not.toContain(secret)
    }
    const latin1 = Buffer.from('{"key":"a","value":"Zürich"}\n', "latin1")
    expect(failureOf(read(latin1))).toMatchObject({ line: 1, reason: "notUtf8" })
  })

  it("may have extra fields, which are named in a warning", () => {
    const reader = new KeyValueReader()
    const line = '{"id":1,"key":"a","value":"1","ttl":null,"request_id":"s3cret"}\n'
    expect(hexOf(Result.getOrThrow(reader.push(Buffer.from(line + line))))).toEqual(["61 31"])
    expect(reader.warning()).toBe('these fields were not imported: "id", "ttl", "request_id"')
  })

  it.each([0, -1, false, true, "Never"])("may have %j in a lifetime's field", (ttl) => {
    const line = JSON.stringify({ key: "a", value: "1", ttl, Value: null })
    expect(hexOf(Result.getOrThrow(read(line)))).toEqual(["61 31"])
  })

  it("may hold a value of the maximum size, even if JSON escapes every byte", () => {
    const value = "\u0000".repeat(Limits.valueBytesMax)
    const valueBase64 = Buffer.from(value).toString("base64")
    const [entry] = Result.getOrThrow(read(JSON.stringify({ key: "a", value, valueBase64 })))
    expect(entry?.value.length).toBe(Limits.valueBytesMax)
  })
})
