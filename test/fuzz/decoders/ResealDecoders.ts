/** The log commands and state records of the rewrite (SPEC §7, §8, §18). */

import * as FullRotation from "../../../src/domain/encryption/FullRotation.ts"
import * as RewriteCommand from "../../../src/domain/encryption/RewriteCommand.ts"
import type { KeyId, LogIndex } from "../../../src/domain/Ids.ts"
import * as SealsRecord from "../../../src/domain/replication/apply/SealsRecord.ts"
import * as RewriteRecord from "../../../src/domain/storage/RewriteRecord.ts"
import type { Decoder } from "../Decoder.ts"
import { bodyOf, codec, groupId, sealedAs } from "./Codec.ts"

const keyId = 7 as KeyId
const index = 6 as LogIndex
const corrupted = ["RecordCorrupted"]
const resealing: RewriteRecord.Resealing = {
  ...{
    keyId,
    begunIndex: 9 as LogIndex,
    endedIndex: 0 as LogIndex,
    clearUntil: index,
    seenCount: 3
  },
  next: { table: "kv", from: Buffer.from("a key") }
}

export const decoders: ReadonlyArray<Decoder> = [
  codec({
    name: "reseal-command",
    modules: ["domain/encryption/RewriteCommand.ts"],
    seeds: [
      RewriteCommand.encode({ _tag: "BeginReseal", keyId }),
      RewriteCommand.encode({ _tag: "Reseal", keyId, rowsMax: 5, bytesMax: 900 }),
      RewriteCommand.encode({ _tag: "ResealAll", keyId, rowCount: 70_000 })
    ],
    refusals: ["Malformed", "UnknownOpcode"],
    decode: RewriteCommand.decode,
    encode: RewriteCommand.encode
  }),
  codec({
    name: "resealing",
    modules: ["domain/storage/RewriteRecord.ts"],
    seeds: [bodyOf(RewriteRecord.encode(groupId, resealing))],
    seal: sealedAs("sidecar/resealing"),
    refusals: corrupted,
    decode: (record) => RewriteRecord.decode(groupId, record),
    encode: (value) => RewriteRecord.encode(groupId, value)
  }),
  codec({
    name: "rotation-command",
    modules: ["domain/encryption/FullRotation.ts"],
    seeds: (["BeginRotation", "FinishRotation"] as const).map((_tag) =>
      FullRotation.encodeCommand({ _tag, begunIndex: 70 as never })
    ),
    refusals: ["Malformed", "UnknownOpcode"],
    decode: FullRotation.decodeCommand,
    encode: FullRotation.encodeCommand
  }),
  codec({
    name: "rotation",
    modules: ["domain/encryption/FullRotation.ts"],
    seeds: [bodyOf(FullRotation.encode(groupId, { begunIndex: 70, finishedIndex: 9 } as never))],
    seal: sealedAs("sidecar/rotation"),
    refusals: corrupted,
    decode: (record) => FullRotation.decode(groupId, record),
    encode: (value) => FullRotation.encode(groupId, value)
  }),
  codec({
    name: "seals",
    modules: ["domain/replication/apply/SealsRecord.ts"],
    seeds: [bodyOf(SealsRecord.encode(groupId, { storage: 3, raft: 4 }))],
    seal: sealedAs("sidecar/seals"),
    refusals: corrupted,
    decode: (record) => SealsRecord.decode(groupId, record),
    encode: (value) => SealsRecord.encode(groupId, value)
  })
]
