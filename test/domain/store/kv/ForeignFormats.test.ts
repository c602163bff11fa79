/** The samples have the shapes that etcd 3.4, Consul 1.7 and Vault 2.0 print. */
import { parseEnv } from "node:util"
import { expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import * as ForeignFormats from "../../../../src/domain/store/kv/ForeignFormats.ts"
import { KeyValueReader } from "../../../../src/domain/store/kv/KeyValueLines.ts"

const revisions = '"create_revision":2,"mod_revision":2,"version":1'
const etcdOf = (entries: string): string => `{"header":{"revision":5},"kvs":[${entries}],"count":2}`
const blank = `{"key":"YQ==",${revisions}}`
const etcd = etcdOf(
  `${blank},{"key":"/w==",${revisions},"value":"AP8="},{"key":"bA==",${revisions},"lease":7587899851867861512}`
)
const flagged = '{"key": "d/\\"]}", "flags": 7, "value": "eA=="}'
const consul = `[\n\t{"key": "d/", "flags": 0, "value": ""},\n\t${flagged}\n]`
const vaultOf = (data: string): string =>
  `{\n"request_id": "7",\n"data": ${data},\n"warnings": null\n}`
const versioned = (data: string): string =>
  vaultOf(`{"data": ${data}, "metadata": {"created_time": "", "destroyed": false, "version": 1}}`)
const secret = '{"data": "\\u003cx", "id": 9007199254740993, "tags": [\n "a b",\n 1.10\n]}'
const deletedAt = (time: string): string =>
  versioned(secret).replace('"destroyed"', `"deletion_time": "${time}", "destroyed"`)
const fields = { "p/data": "<x", "p/id": "9007199254740993", "p/tags": '["a b",1.10]' }
const env = `# c\nexport A = x#y # c\nB="1\\n\\"\n2" # c\rC='\\n$X'\nD=\nE=$A`

const readers = { ...ForeignFormats, jsonl: (): ForeignFormats.Reader => new KeyValueReader() }

function read(
  format: Exclude<keyof typeof readers, "commands">,
  pieces: ReadonlyArray<Uint8Array>
) {
  const reader = readers[format]("p/")
  const entries: Record<string, string> = {}
  for (const piece of [...pieces, undefined]) {
    const result = piece === undefined ? reader.end() : reader.push(piece)
    if (Result.isFailure(result)) return { entries, error: result.failure.message }
    for (const { key, value } of result.success) {
      entries[Buffer.from(key).toString("latin1")] = Buffer.from(value).toString("latin1")
    }
  }
  return { entries, warning: reader.warning?.() }
}

it.each([
  ["etcd", etcd, { a: "", "\xff": "\0\xff" }, /^$/],
  ["etcd", '{"header":{"revision":5}}', {}, /^$/],
  ["consul", consul, { "d/": "", 'd/"]}': "x" }, /^1 .*flags/],
  ["consul", "[]", {}, /^$/],
  ["vault", vaultOf(secret), fields, /^$/],
  ["vault", versioned(secret), fields, /^$/],
  ["vault", '{\n"a": "x",\n"b": 1.10, "a": "x"}', { "p/a": "x", "p/b": "1.10" }, /^$/],
  ["env", "A=1\nA=2", { "p/A": "2" }, /^$/],
  ["vault", deletedAt(""), fields, /^$/],
  ["vault", deletedAt("2027-01-04T16:00:00.5Z"), fields, /deletion time.*not expire/],
  ["vault", versioned(secret).replace(": 1}", ': "1"}'), fields, /^$/],
  [
    "env",
    env,
    { "p/A": "x#y", "p/B": '1\n"\n2', "p/C": "\\n$X", "p/D": "", "p/E": "$A" },
    /in 1 of.* lines 2, 3;/
  ]
] as const)(
  "an import reads the same keys and values from the %s format as whole UTF-8 and as byte-by-byte UTF-16 (case %#)",
  (format, text, entries, warning) => {
    const whole = read(format, [Buffer.from(text)])
    expect([whole.error, whole.entries]).toEqual([undefined, entries])
    expect(whole.warning ?? "").toMatch(warning)
    const saved = Buffer.from(`\u{feff}${text.replaceAll("\n", "\r\n")}`, "utf16le")
    expect(
      read(
        format,
        [...saved].map((byte) => Uint8Array.of(byte))
      )
    ).toEqual(whole)
  }
)

it.each([
  ["etcd", etcd],
  ["consul", consul],
  ["vault", versioned(secret)]
] as const)(
  "an import refuses a dump from %s if the dump is truncated at any byte, given twice, or read as another format",
  (format, text) => {
    for (let length = 0; length < text.length; length++) {
      expect(read(format, [Buffer.from(text.slice(0, length))]).error).toBeDefined()
    }
    expect(read(format, [Buffer.from(text + text)]).error).toBeDefined()
    for (const other of ["etcd", "consul", "vault", "env"] as const) {
      expect(read(other, [Buffer.from(text)]).error === undefined).toBe(other === format)
    }
    expect(read("jsonl", [Buffer.from(text)]).error).toContain(`--format ${format}`)
  }
)

it.each([
  ["etcd", etcdOf(blank), /--keys-only/],
  ["etcd", '{"header":{},"more":true}', /--limit/],
  ["consul", '[{"key":"a","value":"zqzq"}]', /entry 1/],
  ["consul", '[\n{"key":"a","flags":0,"value":"zqzq!"}]', /line 2/],
  ["consul", `[{"key":"${"zqzq".repeat(257)}","flags":0,"value":""}]`, /1028 bytes/],
  ["consul", `[{"key":"${"zqzq".repeat(2 ** 20)}`, /more than 4194304/],
  ["vault", versioned("null"), /deleted/],
  ["vault", versioned('{"zqzq":null}'), /null is ambiguous/],
  ["vault", versioned('{"zqzq":"\\ud800"}'), /well-formed/],
  ["vault", '{\n"zqzq":"1",\n"zqzq":"2"}', /^line 3 .* line 2 has the same key/],
  ["vault", '{\n"a":"1",\n"b":zqzq\n}', /^line 3 /],
  ["vault", '{"errors":["zqzq"]}', /without nested/],
  [
    "consul",
    `[${["", "eA=="].map((value) => JSON.stringify({ key: "zqzq", flags: 0, value }))}]`,
    /entry 2.*entry 1 has the same key/
  ],
  ["jsonl", '{"a":"zqzq"}', /--format vault/],
  ["jsonl", '{\n"a":"zqzq"\n}', /--format vault/],
  ["vault", "[".repeat(101), /nested/],
  ["env", "A='1\n2'\nB: zqzq", /line 3/],
  ["env", 'A="zqzq', /never closed/],
  ["env", 'A="zqzq"x', /closing quote/],
  ["env", "zqzq".repeat(2 ** 20), /more than/],
  ["jsonl", flagged, /--format consul/],
  ["jsonl", blank, /--format etcd/],
  ["jsonl", "A=zqzq", /--format env/]
] as const)(
  "an import refuses invalid input in the %s format, with an error that gives the reason but quotes no content (case %#)",
  (format, text, reason) => {
    const { entries, error } = read(format, [Buffer.from(text)])
    expect(entries).toEqual({})
    expect(error).toMatch(reason)
    expect(error).not.toContain("zqzq")
  }
)

it("an import of a .env file accepts unknown escapes, and warns about exactly those values that Node.js would parse differently", () => {
  const parts = ["", "x", " ", "#", "=", "\\d", "\\n", "\\r", "\\\\", "\\$", '\\"']
  const values = parts.flatMap((first) => parts.map((second) => `${first}${second}z`))
  for (const quote of ["", '"', "'", "`"]) {
    for (const value of values) {
      const text = `B=1\nA=${quote}${value}${quote}\n`
      const { entries, error, warning = "" } = read("env", [Buffer.from(text)])
      expect([error, warning.includes("in line 2;")], text).toEqual([
        undefined,
        entries["p/A"] !== parseEnv(text).A
      ])
    }
  }
  expect(read("env", [Buffer.from("A=1#\n".repeat(25))]).warning).toContain("20 and 5 more;")
})
