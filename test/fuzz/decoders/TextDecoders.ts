/** Text that users save or type, in any encoding, and the keys and values in it. */
import * as Result from "effect/Result"
import * as TextLines from "../../../src/domain/base/bytes/TextLines.ts"
import type { Pin } from "../../../src/domain/Ids.ts"
import * as AccessFile from "../../../src/domain/membership/access/AccessFile.ts"
import * as FounderCapabilities from "../../../src/domain/membership/members/FounderCapabilities.ts"
import * as JoinSecret from "../../../src/domain/replication/peer/JoinSecret.ts"
import * as DatabaseUrl from "../../../src/domain/replication/postgres/DatabaseUrl.ts"
import * as Target from "../../../src/domain/server/api/Target.ts"
import * as ForeignFormats from "../../../src/domain/store/kv/ForeignFormats.ts"
import { KeyValueCsvReader } from "../../../src/domain/store/kv/KeyValueCsv.ts"
import { KeyValueReader } from "../../../src/domain/store/kv/KeyValueLines.ts"
import { type Decoder, piecesOf, refused, type Verdict } from "../Decoder.ts"

const content = 'first\r\n{"key":"Zürich 😀"}\n\nlast'
const littleEndian = Buffer.from(`\u{feff}${content}`, "utf16le")
const lineBytesMax = 64 * 1024

function readLines(pieces: ReadonlyArray<Uint8Array>): { verdict: Verdict; text: string } {
  const reader = new TextLines.SavedTextReader({ lineBytesMax })
  const lines: Array<string> = []
  const steps = [...pieces.map((piece) => () => reader.feed(piece)), () => reader.end()]
  for (const step of steps) {
    step()
    for (;;) {
      const line = reader.next()
      if (Result.isFailure(line)) {
        return { verdict: refused(line.failure), text: lines.join("\n") }
      }
      if (line.success === undefined) break
      lines.push(line.success.text)
    }
  }
  const kind = `${Math.min(4, lines.length)}`
  return { verdict: { _tag: "Accepted", kind, spelling: undefined }, text: lines.join("\n") }
}

const keyValueLines = [
  '{"key":"a","value":"Zürich"}\n{"keyBase64":"/wA=","valueBase64":""}\n',
  '{"key":"a","keyBase64":"YQ==","value":"1","valueBase64":"MQ==","revision":3}',
  '{"value":{"a":[1.10,"}\\""]},"key":"a"}\n{"key":"b","value":17}'
]

const tables = ['key,value\na,"1,""5""\n"\nb,\n', "\u{feff}sep=;\r\nValue;Key;\r\nZürich;a;"]

type EntryReader = Pick<KeyValueReader, "push" | "end">

function readEntries(reader: EntryReader, pieces: ReadonlyArray<Uint8Array>): Verdict {
  let entries = 0
  for (const step of [...pieces.map((piece) => () => reader.push(piece)), () => reader.end()]) {
    const result = step()
    if (Result.isFailure(result)) return refused(result.failure)
    entries += result.success.length
  }
  return { _tag: "Accepted", kind: `${Math.min(4, entries)}`, spelling: undefined }
}

const sameInPieces =
  (makeReader: () => EntryReader): Decoder["run"] =>
  (bytes, random) => {
    const whole = readEntries(makeReader(), [bytes])
    const inPieces = readEntries(makeReader(), piecesOf(bytes, random))
    return JSON.stringify(whole) === JSON.stringify(inPieces)
      ? whole
      : { _tag: "Contradiction", says: "the verdict changes when the input arrives in pieces" }
  }

const accessFile = AccessFile.format({
  name: "app",
  endpoints: ["10.0.0.1:7070"],
  fingerprint: "ab".repeat(32) as Pin,
  secret: JoinSecret.make(Buffer.alloc(32, 1)).text
})

const textOf = (
  name: string,
  module: string,
  seeds: ReadonlyArray<string>,
  parse: (text: string) => object | undefined
): Decoder => ({
  name,
  modules: [module],
  seeds: seeds.map((seed) => Buffer.from(seed)),
  refusals: ["undefined"],
  run: (bytes) =>
    parse(Buffer.from(bytes).toString()) === undefined
      ? refused("undefined")
      : { _tag: "Accepted", kind: name, spelling: undefined }
})

export const decoders: ReadonlyArray<Decoder> = [
  {
    name: "saved-text",
    modules: ["domain/base/bytes/TextLines.ts"],
    seeds: [Buffer.from(content), littleEndian, Buffer.from(littleEndian).swap16()],
    extremes: () => [
      Buffer.alloc(100_000, "\n"),
      Buffer.alloc(100_000, "\r"),
      Buffer.alloc(100_000, "a\0")
    ],
    refusals: ["TextUnreadable"],
    run: (bytes, random) => {
      const whole = readLines([bytes])
      if (JSON.stringify(readLines(piecesOf(bytes, random))) !== JSON.stringify(whole)) {
        return { _tag: "Contradiction", says: "the text changes when the input arrives in pieces" }
      }
      const { verdict } = whole
      const decoded = TextLines.decode(bytes)
      return verdict._tag === "Accepted" && Result.getOrUndefined(decoded) !== whole.text
        ? { _tag: "Contradiction", says: "the text changes when it is read line by line" }
        : verdict
    }
  },
  {
    name: "access-file",
    modules: ["domain/membership/access/AccessFile.ts"],
    seeds: [Buffer.from(accessFile), Buffer.from(`\u{feff}${accessFile}`, "utf16le")],
    extremes: () => [Buffer.from("[".repeat(60_000)), Buffer.from('{"version":'.repeat(5_000))],
    refusals: ["undefined"],
    run: (bytes) =>
      AccessFile.parse(bytes) === undefined
        ? refused("undefined")
        : { _tag: "Accepted", kind: "file", spelling: undefined }
  },
  textOf("target", "domain/server/api/Target.ts", ["10.0.0.1:7070", "/data/SOCKET"], Target.parse),
  textOf(
    "database-url",
    "domain/replication/postgres/DatabaseUrl.ts",
    [
      "postgres://app:p%40ss@db.example:5432/store?sslmode=verify-ca&sslrootcert=/ca.pem",
      "postgresql://[::1]/store?host=/run/postgresql&channel_binding=prefer"
    ],
    (text) => Result.getOrUndefined(DatabaseUrl.parse(text))
  ),
  textOf(
    "founder-ability",
    "domain/membership/members/FounderCapabilities.ts",
    ["1.2.3+10", FounderCapabilities.format("1.2.3", { level: 10, kekId: "0123456789abcdef" })],
    FounderCapabilities.parse
  ),
  {
    name: "key-value-lines",
    modules: ["domain/store/kv/KeyValueLines.ts"],
    seeds: keyValueLines.map((lines) => Buffer.from(lines)),
    extremes: () => [Buffer.from("[".repeat(100_000)), Buffer.from('{"key":'.repeat(50_000))],
    refusals: ["KeyValueLineInvalid", "TextUnreadable"],
    run: sameInPieces(() => new KeyValueReader())
  },
  {
    name: "key-value-csv",
    modules: ["domain/store/kv/CsvRows.ts", "domain/store/kv/KeyValueCsv.ts"],
    seeds: [...tables.map((table) => Buffer.from(table)), Buffer.from(tables[1]!, "utf16le")],
    extremes: () => [Buffer.alloc(100_000, '"'), Buffer.alloc(100_000, ",")],
    refusals: ["KeyValueLineInvalid", "TextUnreadable"],
    run: sameInPieces(() => new KeyValueCsvReader())
  },
  {
    name: "import-etcd",
    modules: ["domain/store/kv/JsonParts.ts"],
    seeds: [
      Buffer.from(
        '{"header":{},"kvs":[{"key":"YQ==","create_revision":2,"mod_revision":2,"version":1,"value":"AP8="}]}'
      )
    ],
    refusals: ["KeyValueLineInvalid", "TextUnreadable"],
    run: sameInPieces(() => ForeignFormats.etcd())
  },
  {
    name: "import-consul",
    modules: ["domain/store/kv/JsonParts.ts"],
    seeds: [Buffer.from('[{"key":"a","flags":0,"value":"eA=="},{"key":"b","flags":1,"value":""}]')],
    refusals: ["KeyValueLineInvalid", "TextUnreadable"],
    run: sameInPieces(() => ForeignFormats.consul())
  },
  {
    name: "import-vault",
    modules: ["domain/store/kv/JsonParts.ts"],
    seeds: [Buffer.from('{"request_id":"","data":{"a":"x","b":[1, {}]}}')],
    refusals: ["KeyValueLineInvalid", "TextUnreadable"],
    run: sameInPieces(() => ForeignFormats.vault(""))
  },
  {
    name: "import-env",
    modules: ["domain/base/bytes/EnvFile.ts"],
    seeds: [Buffer.from('# c\nexport A=1 # c\nB="x\ny"\n')],
    refusals: ["KeyValueLineInvalid", "TextUnreadable"],
    run: sameInPieces(() => ForeignFormats.env(""))
  }
]
