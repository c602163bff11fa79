/** The wire and storage formats of the change history and of leases (SPEC §8, §22, §23). */

import * as KeyDates from "../../../src/domain/encryption/KeyDates.ts"
import type { KeyId, LeaseId, LogIndex, Revision } from "../../../src/domain/Ids.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import * as PurgeCommand from "../../../src/domain/replication/log/PurgeCommand.ts"
import * as ChangeFrame from "../../../src/domain/server/api/ChangeFrame.ts"
import * as PurgeRecord from "../../../src/domain/storage/PurgeRecord.ts"
import * as ExpireCommand from "../../../src/domain/store/expiry/ExpireCommand.ts"
import * as RevisionCommand from "../../../src/domain/store/kv/RevisionCommand.ts"
import type { LeaseCommand } from "../../../src/domain/store/lease/LeaseCommand.ts"
import * as LeaseCommands from "../../../src/domain/store/lease/LeaseCommand.ts"
import * as LeaseRecord from "../../../src/domain/store/lease/LeaseRecord.ts"
import * as HistoryCommand from "../../../src/domain/store/watch/HistoryCommand.ts"
import * as HistoryRecord from "../../../src/domain/store/watch/HistoryRecord.ts"
import type { Decoder } from "../Decoder.ts"
import { bodyOf, codec, groupId, sealedAs } from "./Codec.ts"

const revision = (value: number) => value as Revision
const key = Buffer.from("k")
const leaseId = "1e".repeat(16) as LeaseId
const refusals = ["Malformed", "UnknownOpcode"]

const history: HistoryRecord.History = {
  ...{ oldest: revision(3), since: revision(5) },
  ...{ bytes: 70, bytesMax: 900, askedIndex: 11 as LogIndex }
}
const leaseCommands: ReadonlyArray<LeaseCommand> = [
  { _tag: "GrantLease", leaseId, ttlMillis: 5_000 },
  { _tag: "EndLeases", leaseIds: [leaseId, leaseId] },
  { _tag: "RecordLeaseTimes", leases: [{ leaseId, remainingMillis: 700 }] }
]
const begunIndex = 7 as LogIndex
const leaseKey = LeaseRecord.leaseKey(leaseId)
const labelOf = (rowKey: Uint8Array) => `leases/${Buffer.from(rowKey).toString("hex")}`

export const decoders: ReadonlyArray<Decoder> = [
  codec({
    name: "frame-of-changes",
    modules: ["domain/server/api/ChangeFrame.ts"],
    seeds: [
      ChangeFrame.encode([
        { revision: revision(7), changes: [] },
        {
          revision: revision(9),
          changes: [
            { _tag: "Put", key, value: key, createRevision: revision(9) },
            { _tag: "Delete", key }
          ]
        }
      ])
    ],
    refusals: ["Malformed"],
    decode: ChangeFrame.decode,
    encode: ChangeFrame.encode
  }),
  codec({
    name: "history-command",
    modules: ["domain/store/watch/HistoryCommand.ts"],
    seeds: [0, Limits.historyBytesDefault].map((bytesMax) => HistoryCommand.encode({ bytesMax })),
    refusals,
    decode: HistoryCommand.decode,
    encode: HistoryCommand.encode
  }),
  codec({
    name: "revision-command",
    modules: ["domain/store/kv/RevisionCommand.ts"],
    seeds: [RevisionCommand.encode({ _tag: "RaiseRevision", atLeast: revision(10 ** 9) })],
    refusals,
    decode: RevisionCommand.decode,
    encode: RevisionCommand.encode
  }),
  codec({
    name: "expire-command",
    modules: ["domain/store/expiry/ExpireCommand.ts"],
    seeds: [
      ExpireCommand.encode({
        _tag: "Expire",
        deadlines: [{ key: Buffer.of(1), expiresAt: 2 ** 40 }]
      })
    ],
    refusals,
    decode: ExpireCommand.decode,
    encode: ExpireCommand.encode
  }),
  codec({
    name: "history-record",
    modules: ["domain/store/watch/HistoryRecord.ts"],
    seeds: [bodyOf(HistoryRecord.encode(groupId, history))],
    seal: sealedAs("sidecar/history"),
    refusals: ["RecordCorrupted"],
    decode: (bytes) => HistoryRecord.decode(groupId, bytes),
    encode: (record) => HistoryRecord.encode(groupId, record)
  }),
  codec({
    name: "dates-of-keys-command",
    modules: ["domain/encryption/KeyDates.ts"],
    seeds: [KeyDates.encodeCommand({ createdMillis: 1_700_000_000_000, keyIds: [4, 9] as never })],
    refusals,
    decode: KeyDates.decodeCommand,
    encode: KeyDates.encodeCommand
  }),
  codec({
    name: "dates-of-keys",
    modules: ["domain/encryption/KeyDates.ts"],
    seeds: [bodyOf(KeyDates.encode(groupId, new Map([[4 as KeyId, 1_700_000_000_000]])))],
    seal: sealedAs("sidecar/keyDates"),
    refusals: ["RecordCorrupted"],
    decode: (bytes) => KeyDates.decode(groupId, bytes),
    encode: (dates) => KeyDates.encode(groupId, dates)
  }),
  codec({
    name: "purge-command",
    modules: ["domain/replication/log/PurgeCommand.ts"],
    seeds: [
      PurgeCommand.encode({ _tag: "BeginPurge", graceMillis: 60_000 }),
      PurgeCommand.encode({
        _tag: "PurgeResults",
        begunIndex,
        writes: [{ sessionId: leaseId as never, sequence: 3 }]
      }),
      PurgeCommand.encode({ _tag: "PurgeHistory", begunIndex }),
      PurgeCommand.encode({ _tag: "FinishPurge", begunIndex })
    ],
    refusals,
    decode: PurgeCommand.decode,
    encode: PurgeCommand.encode
  }),
  codec({
    name: "purge-record",
    modules: ["domain/storage/PurgeRecord.ts"],
    seeds: [
      bodyOf(
        PurgeRecord.encode(groupId, {
          stage: "files",
          revision: revision(3),
          begunIndex,
          endedIndex: 9 as LogIndex,
          graceMillis: 5
        })
      )
    ],
    seal: sealedAs("sidecar/purge"),
    refusals: ["RecordCorrupted"],
    decode: (bytes) => PurgeRecord.decode(groupId, bytes),
    encode: (purge) => PurgeRecord.encode(groupId, purge)
  }),
  codec({
    name: "lease-command",
    modules: ["domain/store/lease/LeaseCommand.ts"],
    seeds: leaseCommands.map(LeaseCommands.encode),
    refusals,
    decode: LeaseCommands.decode,
    encode: LeaseCommands.encode
  }),
  codec({
    name: "lease-record",
    modules: ["domain/store/lease/LeaseRecord.ts"],
    seeds: [bodyOf(LeaseRecord.encodeLease(groupId, leaseKey, { ttlMillis: 5_000, keyCount: 3 }))],
    seal: sealedAs(labelOf(leaseKey)),
    refusals: ["RecordCorrupted"],
    decode: (value) => LeaseRecord.decodeLease(groupId, { key: leaseKey, value }),
    encode: (lease) => LeaseRecord.encodeLease(groupId, leaseKey, lease)
  }),
  codec({
    name: "count-of-leases",
    modules: ["domain/store/lease/LeaseRecord.ts"],
    seeds: [bodyOf(LeaseRecord.encodeCount(groupId, 7))],
    seal: sealedAs(labelOf(LeaseRecord.countKey)),
    refusals: ["RecordCorrupted"],
    decode: (value) => LeaseRecord.decodeCount(groupId, value),
    encode: (count) => LeaseRecord.encodeCount(groupId, count)
  })
]
