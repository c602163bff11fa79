/** The record, the nodes and the private records of a sealed state file (SPEC §8). */

import * as Result from "effect/Result"
import { RecordCorrupted } from "../../../src/domain/base/bytes/Errors.ts"
import * as NameKeys from "../../../src/domain/encryption/names/NameKeys.ts"
import * as NameNode from "../../../src/domain/encryption/names/NameNode.ts"
import * as NamesRecord from "../../../src/domain/encryption/names/NamesRecord.ts"
import * as RowChecksum from "../../../src/domain/encryption/names/RowChecksum.ts"
import { leafDataOf, SealedReader } from "../../../src/domain/encryption/names/SealedReader.ts"
import type { LogIndex } from "../../../src/domain/Ids.ts"
import { dataKeyOf } from "../../support/SealingRows.ts"
import type { Decoder } from "../Decoder.ts"
import { bodyOf, codec, groupId, sealedAs } from "./Codec.ts"

const refusals = ["RecordCorrupted"]
const head = { salt: Buffer.alloc(NamesRecord.saltBytes, 5), plaintextUntil: 9 as LogIndex }
const keys = NameKeys.make(groupId, head, dataKeyOf(1))
const rotated = keys.rotated(dataKeyOf(2))
const leaf = NameNode.encode(0, [
  { name: Buffer.from("\x01a key"), data: leafDataOf(NameNode.encodeId(64), 3) }
])
const grantKey = Buffer.from("\x02app")

/** Returns a `RecordCorrupted` as a failure. Any other error counts as a crash. */
function caught<A>(read: () => A): Result.Result<A, RecordCorrupted> {
  try {
    return Result.succeed(read())
  } catch (error) {
    if (error instanceof RecordCorrupted) return Result.fail(error)
    throw error
  }
}

/** Returns a reader of a file in which every row has these bytes. */
const readerOf = (row: Uint8Array) => new SealedReader({ get: () => row, range: () => [] }, keys, 0)

const withChecksums = (value: Uint8Array) =>
  RowChecksum.added({ table: "kv", key: grantKey, value }).value!

export const decoders: ReadonlyArray<Decoder> = [
  codec({
    name: "row-checksums",
    modules: ["domain/encryption/names/RowChecksum.ts"],
    seeds: [Buffer.of(0xff), Buffer.alloc(40, 1), Buffer.alloc(40, 5)].map(withChecksums),
    refusals,
    decode: (stored) => {
      const { damage, value } = RowChecksum.verified("kv", { key: grantKey, value: stored })
      return damage ? Result.fail(RowChecksum.mismatch("kv", groupId)) : Result.succeed(value)
    },
    encode: withChecksums
  }),
  codec({
    name: "names-record",
    modules: ["domain/encryption/names/NamesRecord.ts"],
    seeds: [keys, rotated].map((each) => bodyOf(each.record())),
    seal: sealedAs("names"),
    refusals,
    decode: (record) => NamesRecord.decode(groupId, record),
    encode: (record) => NamesRecord.encode(groupId, record)
  }),
  codec({
    name: "carried-keys",
    modules: ["domain/encryption/names/NamesRecord.ts"],
    seeds: [rotated, rotated.withoutCarried()].map((each) => bodyOf(each.record())),
    seal: sealedAs("names"),
    refusals,
    decode: (bytes) =>
      Result.flatMap(NamesRecord.decode(groupId, bytes), (record) =>
        caught(() => rotated.withCarriedOf(record))
      ),
    encode: (opened) => opened.record()
  }),
  codec({
    name: "name-node",
    modules: ["domain/encryption/names/SealedReader.ts"],
    seeds: [keys.sealNode(0, leaf)],
    refusals,
    decode: (row) => caught(() => readerOf(row).nodes.get(0)),
    encode: (node) => keys.sealNode(0, node)
  }),
  codec({
    name: "private-record",
    modules: ["domain/encryption/names/SealedReader.ts"],
    seeds: [keys.sealRecord("members", grantKey, Buffer.from("a grant"))],
    refusals,
    decode: (row) => caught(() => readerOf(row).get("members", grantKey)!),
    encode: (record) => keys.sealRecord("members", grantKey, record)
  })
]
