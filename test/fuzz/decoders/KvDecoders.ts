/** The key-value store's requests, results and values, and what operators type or import (SPEC §7). */

import { crc32 } from "node:zlib"
import * as Result from "effect/Result"
import * as Endpoint from "../../../src/domain/Endpoint.ts"
import { CutoverInFlight } from "../../../src/domain/encryption/Errors.ts"
import type { LeaseId, Revision } from "../../../src/domain/Ids.ts"
import { NotLeader } from "../../../src/domain/replication/engine/Errors.ts"
import type { SessionId } from "../../../src/domain/replication/log/Request.ts"
import * as BootstrapList from "../../../src/domain/replication/peer/BootstrapList.ts"
import * as KvFrame from "../../../src/domain/server/api/KvFrame.ts"
import * as Expiry from "../../../src/domain/store/expiry/Expiry.ts"
import * as Command from "../../../src/domain/store/kv/Command.ts"
import * as ExportFormat from "../../../src/domain/store/kv/ExportFormat.ts"
import * as KvResult from "../../../src/domain/store/kv/Result.ts"
import * as TxnDescription from "../../../src/domain/store/kv/TxnDescription.ts"
import * as Value from "../../../src/domain/store/kv/Value.ts"
import { UpgradeUnfinished } from "../../../src/domain/store/watch/Errors.ts"
import * as Encoders from "../../support/Encoders.ts"
import { type Decoder, piecesOf, refused, unsaid, type Verdict } from "../Decoder.ts"
import { codec } from "./Codec.ts"

const revision = (value: number) => value as Revision
const malformed = ["Malformed"]
const text = (content: string) => Buffer.from(content)
const key = text("k")
const value = text("v")

const commands: ReadonlyArray<Command.Command> = [
  { _tag: "Put", key, value },
  { _tag: "Delete", key },
  { _tag: "Get", key },
  {
    _tag: "Range",
    span: { _tag: "Between", from: key, until: text("l") },
    limit: 10,
    continuation: text("kk")
  },
  { _tag: "Range", span: { _tag: "Prefix", prefix: key }, limit: 1, continuation: undefined },
  {
    _tag: "Txn",
    compares: [
      { _tag: "Exists", key, exists: true },
      { _tag: "Revision", key, operator: "less", revision: revision(4) },
      { _tag: "Value", key, operator: "notEqual", value }
    ],
    onSuccess: [
      { _tag: "Put", key, value },
      { _tag: "Delete", key: text("l") }
    ],
    onFailure: [{ _tag: "Get", key }]
  }
]

const stored = { revision: revision(9), createRevision: revision(5), value }
const results: ReadonlyArray<KvResult.KvResult> = [
  { _tag: "Written", revision: revision(2) },
  { _tag: "Found", found: stored },
  { _tag: "NotFound" },
  { _tag: "TxnReadTooLarge" },
  { _tag: "Entries", revision: revision(9), isComplete: false, entries: [{ key, ...stored }] },
  {
    _tag: "TxnDone",
    succeeded: true,
    revision: revision(9),
    results: [
      { _tag: "Deleted", revision: revision(9), deleted: false },
      { _tag: "Found", found: stored }
    ]
  }
]

/** The put and the delete from `commands`. The put has a session. */
const writes = commands.flatMap((command, at): ReadonlyArray<KvFrame.Write> => {
  const isWrite = command._tag === "Put" || command._tag === "Delete"
  const session = at === 0 ? { sessionId: "ab".repeat(16) as SessionId, sequence: 7 } : undefined
  return isWrite ? [{ session, content: Command.encode(command), command }] : []
})

const expiring: KvFrame.Write["command"] = {
  _tag: "Txn",
  compares: [],
  onSuccess: [{ _tag: "ExpiringPut", key, value, expiry: { ttlMillis: 5_000 } }],
  onFailure: [{ _tag: "ExpiringPut", key, value, expiry: { expiresAt: 2 ** 40 } }]
}
const expiringWrite = {
  session: undefined,
  content: KvFrame.contentOf(expiring),
  command: expiring
}

/** The transaction with a get from `commands`, as often as one frame holds it. */
const writesWithGets = commands.flatMap(
  (command): ReadonlyArray<KvFrame.Write> =>
    command._tag === "Txn"
      ? Array(4).fill({ session: writes[0]!.session, content: Command.encode(command), command })
      : []
)

const descriptions = [
  '{"compare":[{"key":"a","exists":true},{"keyBase64":"YQ==","revision":{"less":4}}],"then":[{"put":{"key":"a","value":"b"}}],"else":[{"get":{"key":"a"}}]}',
  '{"compare":[{"key":"a","value":{"equal":"b"}},{"key":"a","valueBase64":{"greater":"Yg=="}}],"then":[{"delete":{"key":"a"}}]}',
  "{}"
]

/** An export without its final line. */
const exportBody = (() => {
  const writer = new ExportFormat.ExportWriter()
  const entries = ["a", "b", "c"].map((name) => ({ ...stored, key: text(name) }))
  return `${writer.header()}${writer.entries(entries)}`
})()

/** Appends the final line of an export, with the count and checksum that match the body. */
function appendEndLine(body: Uint8Array): Uint8Array {
  const bytes = Buffer.from(body)
  const from = bytes.indexOf(0x0a) + 1
  const count = bytes.subarray(from).filter((byte) => byte === 0x0a).length
  const checksum = crc32(bytes.subarray(from)).toString(16).padStart(8, "0")
  const end = { end: true, count, checksum, firstRevision: 1, lastRevision: 2 }
  return Buffer.concat([bytes, text(`${JSON.stringify(end)}\n`)])
}

function readExport(pieces: ReadonlyArray<Uint8Array>): Verdict {
  const reader = new ExportFormat.ExportReader()
  let entries = 0
  for (const piece of pieces) {
    const result = reader.push(piece)
    if (Result.isFailure(result)) return refused(result.failure)
    entries += result.success.length
  }
  const summary = reader.end()
  if (Result.isFailure(summary)) return refused(summary.failure)
  if (summary.success.count !== entries) {
    return { _tag: "Contradiction", says: "the count differs from the number of entries returned" }
  }
  // JSON has many encodings. The checksum covers the one that was written.
  return { _tag: "Accepted", kind: `${Math.min(4, entries)}`, spelling: undefined }
}

const exportDecoder: Decoder = {
  name: "export",
  modules: ["domain/store/kv/ExportFormat.ts"],
  seeds: [text(exportBody)],
  extremes: () => [Buffer.alloc(3 * 1024 * 1024, 0x20), text('{"a":'.repeat(200_000))],
  seal: appendEndLine,
  refusals: ["ExportInvalid", "TextUnreadable"],
  run: (bytes, random) => {
    const whole = readExport([bytes])
    const inPieces = readExport(piecesOf(bytes, random))
    return JSON.stringify(whole) === JSON.stringify(inPieces)
      ? whole
      : { _tag: "Contradiction", says: "the verdict changes when the input arrives in pieces" }
  }
}

export const decoders: ReadonlyArray<Decoder> = [
  codec({
    name: "kv-command",
    modules: ["domain/store/kv/Command.ts", "domain/store/kv/Txn.ts", "domain/store/kv/Span.ts"],
    seeds: commands.map(Command.encode),
    refusals: malformed,
    decode: Command.decode,
    encode: Command.encode
  }),
  codec({
    name: "kv-result",
    modules: ["domain/store/kv/Result.ts"],
    seeds: results.map(KvResult.encode),
    refusals: malformed,
    decode: KvResult.decode,
    encode: KvResult.encode
  }),
  codec({
    name: "frame-of-writes",
    modules: ["domain/server/api/KvFrame.ts"],
    seeds: [
      writes,
      writes.slice(1),
      [],
      [expiringWrite, ...writes],
      writesWithGets,
      [...writes, ...writesWithGets]
    ].map(KvFrame.encodeWrites),
    refusals: malformed,
    decode: KvFrame.decodeWrites,
    encode: KvFrame.encodeWrites
  }),
  codec({
    name: "result-of-get",
    modules: ["domain/server/api/KvFrame.ts"],
    seeds: [
      undefined,
      stored,
      { ...stored, lease: null },
      { ...stored, lease: "ab".repeat(16) as LeaseId },
      { ...stored, lease: null, expiresAt: 2 ** 40 }
    ].map(Encoders.encodeFound),
    refusals: malformed,
    decode: KvFrame.decodeFound,
    encode: Encoders.encodeFound
  }),
  codec({
    name: "frame-of-keys",
    modules: ["domain/server/api/KvFrame.ts"],
    seeds: [[key, text("kv")], [key]].map(KvFrame.encodeKeys),
    refusals: malformed,
    decode: KvFrame.decodeKeys,
    encode: KvFrame.encodeKeys
  }),
  codec({
    name: "frame-of-answers",
    modules: ["domain/server/api/KvFrame.ts"],
    seeds: [
      KvFrame.encodeAnswers([...results.map(KvResult.encode), undefined]),
      KvFrame.encodeAnswers([new NotLeader({ leader: 2 }), new CutoverInFlight({})]),
      KvFrame.encodeAnswers([
        new UpgradeUnfinished({ expiry: "level" }),
        Expiry.refusalOf({ ttlMillis: 1 })
      ])
    ],
    refusals: malformed,
    // A failure has several JSON encodings.
    decode: KvFrame.decodeAnswers
  }),
  codec({
    name: "stored-value",
    modules: ["domain/store/kv/Value.ts"],
    seeds: [{ isSealed: true }, { isSealed: false }, { isSealed: true, expiresAt: 2 ** 40 }].map(
      (flags) =>
        Value.encode({ ...flags, revision: revision(9), createRevision: revision(5), bytes: value })
    ),
    refusals: malformed,
    decode: Value.decode,
    encode: Value.encode
  }),
  exportDecoder,
  codec({
    name: "txn-description",
    modules: ["domain/store/kv/TxnDescription.ts"],
    seeds: descriptions.map(text),
    extremes: () => [
      text("[".repeat(100_000)),
      text(`{"then":${"[".repeat(20_000)}${"]".repeat(20_000)}}`),
      text(`{"then":[${'{"get":{"key":"a"}},'.repeat(20_000)}{"get":{"key":"a"}}]}`),
      text('{"__proto__":{"then":[]},"constructor":1}')
    ],
    refusals: ["TxnDescriptionInvalid"],
    decode: (bytes) => TxnDescription.parse(Buffer.from(bytes).toString())
  }),
  {
    name: "endpoint",
    modules: ["domain/Endpoint.ts"],
    seeds: ["127.0.0.1:4000", "[::1]:0", "localhost:65535"].map(text),
    refusals: ["undefined"],
    run: (bytes) => {
      const address = Buffer.from(bytes).toString("latin1")
      const endpoint = Endpoint.parse(address)
      if (endpoint === undefined) return unsaid
      const roundTrip = Endpoint.parse(Endpoint.format(endpoint))
      const isSame = roundTrip?.host === endpoint.host && roundTrip?.port === endpoint.port
      if (!isSame)
        return { _tag: "Contradiction", says: "the encoded value decodes to a different value" }
      const kind = `${endpoint.host.includes(":")} ${Endpoint.isLoopback(endpoint)}`
      return { _tag: "Accepted", kind, spelling: undefined }
    }
  },
  {
    name: "bootstrap-list",
    modules: ["domain/replication/peer/BootstrapList.ts"],
    seeds: ["n1=127.0.0.1:1,n2=[::1]:2", "n1=localhost:1"].map(text),
    extremes: () => [text("n=h:1,".repeat(50_000)), text(`n=${"h".repeat(200_000)}:1`)],
    refusals: ["undefined"],
    run: (bytes) => {
      const list = BootstrapList.parse(Buffer.from(bytes).toString("latin1"))
      if (list === undefined) return unsaid
      const refusal = BootstrapList.refusalOf(list, list[0]!.nodeName)
      const kind = `${list.length} ${refusal?.reason} ${BootstrapList.digestOf(list).length}`
      return { _tag: "Accepted", kind, spelling: undefined }
    }
  }
]
