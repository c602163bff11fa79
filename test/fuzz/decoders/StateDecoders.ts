/** The state's tables, membership changes, and encrypted envelopes (SPEC §4, §5, §8, §15). */

import * as Result from "effect/Result"
import * as Command from "../../../src/domain/encryption/Command.ts"
import { DataKey, KeyEncryptionKey } from "../../../src/domain/encryption/DataKey.ts"
import * as RaftEnvelope from "../../../src/domain/encryption/RaftEnvelope.ts"
import * as SidecarRecord from "../../../src/domain/encryption/SidecarRecord.ts"
import type { SidecarState } from "../../../src/domain/encryption/SidecarState.ts"
import * as StorageEnvelope from "../../../src/domain/encryption/StorageEnvelope.ts"
import * as WrappedDek from "../../../src/domain/encryption/WrappedDek.ts"
import * as WriterRecord from "../../../src/domain/encryption/WriterRecord.ts"
import * as WriterRegistry from "../../../src/domain/encryption/WriterRegistry.ts"
import type {
  ClusterId,
  KeyId,
  LocalEpoch,
  LogIndex,
  MemberId,
  OpeningId,
  Pin,
  Revision,
  Term,
  WriterId
} from "../../../src/domain/Ids.ts"
import type { Grant } from "../../../src/domain/membership/grants/Access.ts"
import * as AccessCommand from "../../../src/domain/membership/grants/AccessCommand.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import * as Members from "../../../src/domain/membership/members/Members.ts"
import * as MembersContext from "../../../src/domain/membership/members/MembersContext.ts"
import * as MembersRecord from "../../../src/domain/membership/members/MembersRecord.ts"
import type { SessionId } from "../../../src/domain/replication/log/Request.ts"
import * as Membership from "../../../src/domain/replication/raft/Membership.ts"
import * as MembershipChange from "../../../src/domain/replication/raft/MembershipChange.ts"
import * as ResultEnvelope from "../../../src/domain/store/session/ResultEnvelope.ts"
import * as SessionRecord from "../../../src/domain/store/session/SessionRecord.ts"
import * as Encoders from "../../support/Encoders.ts"
import type { Decoder } from "../Decoder.ts"
import { bodyOf, codec, groupId, inputOf, sealedAs, sealedRows, seedOf, tableOf } from "./Codec.ts"
import { incarnation, nodeName } from "./LogDecoders.ts"

const clusterId = "ab".repeat(16) as ClusterId
const sessionId = "5e".repeat(16) as SessionId
const key = (id: number) => id as KeyId
const member = (id: number) => id as MemberId
const index = 7 as LogIndex
const pins = new Map([1, 2].map((id) => [member(id), "ab".repeat(32) as Pin]))
const malformed = ["Malformed"]
const corrupted = ["RecordCorrupted"]

/** Turns `undefined` into a failure. */
const orFail = <A>(value: A | undefined): Result.Result<A, string> =>
  value === undefined ? Result.fail("undefined") : Result.succeed(value)

const keyOf = (id: number, purpose: "storage" | "raft") =>
  new DataKey({ id: key(id), purpose, clusterId }, new Uint8Array(32).fill(id))
const storageDek = keyOf(1, "storage")
const raftDek = keyOf(2, "raft")
const keys = (id: KeyId) => (id === 1 ? storageDek : id === 2 ? raftDek : undefined)
const kek = new KeyEncryptionKey(new Uint8Array(32).fill(9))

const bare: SidecarState = {
  clusterId,
  keys: [],
  active: { storage: key(0), raft: key(0) },
  storageEnvelopeIndex: 0 as LogIndex,
  storageEnvelopeRevision: 0 as Revision,
  raftEnvelopeCutoverIndex: 0 as LogIndex,
  rewrappedIndex: 0 as LogIndex
}
const wrapped = new Uint8Array(61).fill(7)
const sealedSidecar: SidecarState = {
  ...bare,
  keys: (["storage", "raft"] as const).map((purpose, at) => {
    return { id: key(at + 1), purpose, createdIndex: index, clusterId, wrapped }
  }),
  active: { storage: key(1), raft: key(2) },
  storageEnvelopeIndex: 8 as LogIndex,
  storageEnvelopeRevision: 5 as Revision,
  raftEnvelopeCutoverIndex: 9 as LogIndex
}

const writer = { nodeName, incarnation: incarnation("1") }
const registry: WriterRegistry.WriterRegistry = {
  writers: [1, 2].map((id) => {
    return { writerId: id as WriterId, nodeName, incarnation: incarnation(String(id)) }
  }),
  rows: [1, 2].map((id) => ({
    keyId: key(2),
    writerId: id as WriterId,
    firstEpoch: 1 as LocalEpoch,
    lastEpoch: 3 as LocalEpoch,
    openingId: "c".repeat(32) as OpeningId
  }))
}

const memberList = [1, 2].map((id) => ({
  id: member(id),
  nodeName,
  incarnation: incarnation(String(id)),
  address: id === 1 ? undefined : { host: "::1", port: 4000 }
}))
const members: Members.Members = {
  configuration: Membership.make([member(1)], [member(2)]),
  byId: new Map(memberList.map((each) => [each.id, each])),
  nextMemberId: member(3),
  level: 1,
  access: new Map(),
  isClosed: false,
  isSealedFromStart: false,
  clusterKeyId: 0 as KeyId
}
const rowsOf = (state: Members.Members) =>
  MembersRecord.changed(groupId, Members.empty, state).flatMap(({ key, value }) =>
    value === undefined ? [] : [{ key, value }]
  )
const grant: Grant = {
  name: "app",
  role: "write",
  prefix: Buffer.from("orders/"),
  pin: "cd".repeat(32) as Pin
}
const otherPrefixes = [{ prefix: Buffer.from("shared/"), isReadOnly: true }]
const accessible: Members.Members = { ...members, level: 3, access: new Map([["app", grant]]) }
const renewed: Members.Members = { ...accessible, level: 4, clusterKeyId: key(5) }
const seen = [key(0), key(5)].map((keyId) => ({ keyId, day: 20_444 }))
const recorded: Members.Members = {
  ...renewed,
  level: 10,
  access: new Map([["app", { ...grant, seen }]])
}
const past = [{ prefix: grant.prefix, since: 7 as Revision }]
const widened: Members.Members = {
  ...renewed,
  level: 13,
  access: new Map([["app", { ...grant, otherPrefixes, past, seen }]])
}

const delivery = { keyId: key(1), wrapped }
const commands: ReadonlyArray<Command.Command> = [
  { _tag: "Bootstrap", storage: delivery, raft: { ...delivery, keyId: key(2) }, writers: [writer] },
  { _tag: "Rotate", purpose: "raft", replaces: key(7), ...delivery },
  { _tag: "Rewrap", keys: [delivery, { ...delivery, keyId: key(2) }] },
  { _tag: "Rotate", since: index, purpose: "storage", replaces: key(7), ...delivery },
  { _tag: "Rewrap", since: index, keys: [delivery] },
  { _tag: "Retire", keyId: key(3) },
  { _tag: "EnableStorageEnvelope", storageKeyId: key(1) },
  { _tag: "EnableRaftEnvelope", raftKeyId: key(2) }
]

const changes: ReadonlyArray<MembershipChange.MembershipChange> = [
  MembershipChange.leaving,
  {
    transition: "implicit",
    steps: [
      { action: "addVoter", member: member(4) },
      { action: "remove", member: member(1) }
    ],
    context: MembersContext.encode(memberList)
  }
]

const session = { lastIndex: index, floor: 2, resultCount: 1, resultBytes: 4 }
const sessionKey = SessionRecord.sessionKey(sessionId)
const resultKey = SessionRecord.resultKey({ sessionId, sequence: 3 })
const result = { index, position: 1, isSealed: false, bytes: Buffer.from("done") }
const sessionLabel = (rowKey: Uint8Array) => `sessions/${Buffer.from(rowKey).toString("hex")}`

const place = { groupId, term: 3 as Term, index }
const storePlace = { groupId, revision: 5 as Revision, storeKey: Buffer.from("k") }
const binding = { groupId, index, position: 1, sessionId, sequence: 3 }
const plaintext = Buffer.from("plaintext")

/** Each row must be canonical, but the order and framing of the rows in the input do not matter. */
function tableSpelling(encoded: Buffer, input: Uint8Array): Uint8Array {
  const rows = inputOf(tableOf(input))
  return rows.length === 0 || rows.equals(inputOf(tableOf(encoded))) ? input : encoded
}

const tables: ReadonlyArray<Decoder> = [
  codec({
    name: "sidecar-record",
    modules: ["domain/encryption/SidecarRecord.ts"],
    seeds: [bare, sealedSidecar].map((state) => SidecarRecord.encode(state)),
    seal: sealedAs("sidecar"),
    refusals: ["RecordCorrupted", "SidecarInconsistent"],
    decode: (bytes) => SidecarRecord.decodeRecord(groupId, bytes),
    encode: (state) => SidecarRecord.encodeRecord(groupId, state)
  }),
  codec({
    name: "sidecar",
    modules: ["domain/encryption/SidecarRecord.ts"],
    seeds: [bare, sealedSidecar].map((state) => SidecarRecord.encode(state)),
    refusals: ["Malformed", "SidecarInconsistent"],
    decode: SidecarRecord.decode,
    encode: SidecarRecord.encode
  }),
  codec({
    name: "writers-table",
    modules: ["domain/encryption/WriterRecord.ts"],
    seeds: [seedOf(WriterRecord.changed(groupId, WriterRegistry.empty, registry))],
    seal: sealedRows("writers"),
    refusals: corrupted,
    decode: (bytes) => WriterRecord.decodeTable(groupId, tableOf(bytes)),
    encode: (table, bytes) => {
      const encoded = inputOf(WriterRecord.changed(groupId, WriterRegistry.empty, table))
      return tableSpelling(encoded, bytes)
    }
  }),
  codec({
    name: "members-table",
    modules: ["domain/membership/members/MembersRecord.ts", "domain/membership/members/Member.ts"],
    seeds: [members, accessible, renewed, recorded, widened].map((state) => seedOf(rowsOf(state))),
    seal: sealedRows("members"),
    refusals: corrupted,
    decode: (bytes) => MembersRecord.decodeTable(groupId, tableOf(bytes)),
    encode: (table, bytes) => {
      return tableSpelling(inputOf(rowsOf(table)), bytes)
    }
  }),
  codec({
    name: "session",
    modules: ["domain/store/session/SessionRecord.ts"],
    seeds: [bodyOf(SessionRecord.encodeSession(groupId, sessionKey, session))],
    seal: sealedAs(sessionLabel(sessionKey)),
    refusals: corrupted,
    decode: (value) => SessionRecord.decodeSession(groupId, { key: sessionKey, value }),
    encode: (record) => SessionRecord.encodeSession(groupId, sessionKey, record)
  }),
  codec({
    name: "session-result",
    modules: ["domain/store/session/SessionRecord.ts"],
    seeds: [result, { ...result, isSealed: true }].map((each) =>
      bodyOf(SessionRecord.encodeResult(groupId, resultKey, each))
    ),
    seal: sealedAs(sessionLabel(resultKey)),
    refusals: corrupted,
    decode: (value) => SessionRecord.decodeResult(groupId, { key: resultKey, value }),
    encode: (record) => SessionRecord.encodeResult(groupId, resultKey, record)
  }),
  codec({
    name: "gathered-results",
    modules: ["domain/store/session/SessionRecord.ts"],
    seeds: [
      SessionRecord.encodeGathered([
        { sequence: 3, latin1: "done" },
        { sequence: 9, latin1: "" }
      ])
    ],
    refusals: malformed,
    decode: SessionRecord.decodeGathered,
    encode: SessionRecord.encodeGathered
  }),
  codec({
    name: "session-count",
    modules: ["domain/store/session/SessionRecord.ts"],
    seeds: [bodyOf(SessionRecord.encodeCount(groupId, 3))],
    seal: sealedAs(sessionLabel(SessionRecord.countKey)),
    refusals: corrupted,
    decode: (value) => SessionRecord.decodeCount(groupId, value),
    encode: (count) => SessionRecord.encodeCount(groupId, count)
  })
]

const entries: ReadonlyArray<Decoder> = [
  codec({
    name: "encryption-command",
    modules: ["domain/encryption/Command.ts"],
    seeds: commands.map(Command.encode),
    refusals: ["Malformed", "UnknownOpcode"],
    decode: Command.decode,
    encode: Command.encode
  }),
  codec({
    name: "membership-change",
    modules: ["domain/replication/raft/MembershipChange.ts"],
    seeds: changes.map(MembershipChange.encode),
    refusals: ["undefined"],
    decode: (bytes) => orFail(MembershipChange.decode(bytes)),
    encode: MembershipChange.encode
  }),
  codec({
    name: "members-of-a-change",
    modules: ["domain/membership/members/MembersContext.ts"],
    seeds: [MembersContext.encode([]), MembersContext.encode(memberList)],
    refusals: ["undefined"],
    decode: (bytes) => orFail(MembersContext.decode(bytes)),
    encode: MembersContext.encode
  }),
  codec({
    name: "access-command",
    modules: ["domain/membership/grants/AccessCommand.ts"],
    seeds: [
      AccessCommand.encode({ _tag: "GrantAccess", grant }),
      AccessCommand.encode({ _tag: "GrantAccess", grant: { ...grant, otherPrefixes } }),
      AccessCommand.encode({
        _tag: "ChangeAccess",
        name: "app",
        rights: { ...grant, otherPrefixes },
        hidesPast: true
      }),
      AccessCommand.encode({ _tag: "RenewClusterKey", keyId: key(5) }),
      AccessCommand.encode({ _tag: "RevokeAccess", name: "app" }),
      AccessCommand.encode({ _tag: "ClusterKeySeen", pin: grant.pin, keyId: key(5), day: 20_444 })
    ],
    refusals: ["Malformed"],
    decode: AccessCommand.decode,
    encode: AccessCommand.encode
  }),
  codec({
    name: "raised-level",
    modules: ["domain/membership/level/Level.ts"],
    seeds: [Level.encode({ level: 2, pins }), Level.encode({ level: 2, pins: new Map() })],
    refusals: ["Malformed"],
    decode: Level.decode,
    encode: Level.encode
  })
]

/** An envelope that decrypts must be identical to the one that was encrypted. */
const envelopes: ReadonlyArray<Decoder> = [
  codec({
    name: "raft-envelope",
    modules: ["domain/encryption/RaftEnvelope.ts", "domain/encryption/Envelope.ts"],
    seeds: [Encoders.sealEntry({ ...place, key: raftDek }, plaintext)],
    refusals: ["RaftUnwrapFailed"],
    decode: (sealed) => RaftEnvelope.open({ ...place, keys }, sealed),
    encode: (body) => Encoders.sealEntry({ ...place, key: raftDek }, body)
  }),
  codec({
    name: "storage-envelope",
    modules: ["domain/encryption/StorageEnvelope.ts"],
    seeds: [Encoders.sealValue({ ...storePlace, key: storageDek }, plaintext)],
    refusals: ["EnvelopeRefused"],
    decode: (sealed) => StorageEnvelope.open({ ...storePlace, keys }, sealed),
    encode: (value) => Encoders.sealValue({ ...storePlace, key: storageDek }, value)
  }),
  codec({
    name: "result-envelope",
    modules: ["domain/store/session/ResultEnvelope.ts"],
    seeds: [ResultEnvelope.seal(storageDek, binding, plaintext)],
    refusals: ["EnvelopeRefused"],
    decode: (sealed) => ResultEnvelope.open(keys, binding, sealed),
    encode: (body) => ResultEnvelope.seal(storageDek, binding, body)
  }),
  codec({
    name: "wrapped-dek",
    modules: ["domain/encryption/WrappedDek.ts"],
    seeds: [WrappedDek.wrap(kek, storageDek)],
    refusals: ["EnvelopeRefused"],
    decode: (bytes) => WrappedDek.unwrap({ kek, identity: storageDek }, bytes),
    encode: (dek) => WrappedDek.wrap(kek, dek)
  })
]

export const decoders: ReadonlyArray<Decoder> = [...tables, ...entries, ...envelopes]
