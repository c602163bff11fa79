/** The log commands and state records of the rewrite (SPEC §7, §8, §18). */
import * as ResealingRecord from "../../../src/domain/apply/ResealingRecord.ts"
import * as SealsRecord from "../../../src/domain/apply/SealsRecord.ts"
import * as ResealCommand from "../../../src/domain/encryption/ResealCommand.ts"
import type { KeyId, LogIndex } from "../../../src/domain/Ids.ts"
import type { Decoder } from "../Decoder.ts"
import { bodyOf, codec, groupId, sealedAs } from "./Codec.ts"

const keyId = 7 as KeyId
const index = 6 as LogIndex
const corrupted = ["RecordCorrupted"]
const resealing: ResealingRecord.Resealing = {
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
    modules: ["domain/encryption/ResealCommand.ts"],
    seeds: [
      ResealCommand.encode({ _tag: "BeginReseal", keyId }),
      ResealCommand.encode({ _tag: "Reseal", keyId, rowsMax: 5, bytesMax: 900 })
    ],
    refusals: ["Malformed", "UnknownOpcode"],
    decode: ResealCommand.decode,
    encode: ResealCommand.encode
  }),
  codec({
    name: "resealing",
    modules: ["domain/apply/ResealingRecord.ts"],
    seeds: [bodyOf(ResealingRecord.encode(groupId, resealing))],
    seal: sealedAs("sidecar/resealing"),
    refusals: corrupted,
    decode: (record) => ResealingRecord.decode(groupId, record),
    encode: (value) => ResealingRecord.encode(groupId, value)
  }),
  codec({
    name: "seals",
    modules: ["domain/apply/SealsRecord.ts"],
    seeds: [bodyOf(SealsRecord.encode(groupId, { storage: 3, raft: 4 }))],
    seal: sealedAs("sidecar/seals"),
    refusals: corrupted,
    decode: (record) => SealsRecord.decode(groupId, record),
    encode: (value) => SealsRecord.encode(groupId, value)
  })
]
