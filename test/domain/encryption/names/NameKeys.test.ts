/** SPEC §5, §8: the envelopes of a sealed state file, against a computation that shares no code with them. */
import { createCipheriv, createHmac, hkdfSync } from "node:crypto"
import { inspect } from "node:util"
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import { RecordCorrupted } from "../../../../src/domain/base/bytes/Errors.ts"
import { DataKey } from "../../../../src/domain/encryption/DataKey.ts"
import * as NameKeys from "../../../../src/domain/encryption/names/NameKeys.ts"
import * as NamesRecord from "../../../../src/domain/encryption/names/NamesRecord.ts"
import type { ClusterId, GroupId, KeyId, LogIndex } from "../../../../src/domain/Ids.ts"
import * as RewriteRecord from "../../../../src/domain/storage/RewriteRecord.ts"
import { clusterId, dataKeyOf, grantRow } from "../../../support/SealingRows.ts"

const hex = (text: string) => Buffer.from(text, "hex")
const groupId = 3 as GroupId
const head = { salt: Buffer.alloc(16, 0x5a), plaintextUntil: 9 as LogIndex }
const headHex = `01${"5a".repeat(16)}0000000000000009`
const keys = NameKeys.make(groupId, head, dataKeyOf(7))

const leaf = hex(`0000010001${"11".repeat(13)}61`)
const branch = hex("010001000100000000010261")
const grantKey = hex("02617070")
const grant = Buffer.from("a grant")

const fileKeyOf = (keyId: number) =>
  Buffer.from(hkdfSync("sha256", Buffer.alloc(32, keyId), head.salt, "sealog/names", 32))

/** Seals as SPEC §5 and §6 describe, and returns the envelope in hex. */
function envelopeOf(keyId: number, label: string, place: string, plaintext: Buffer): string {
  const key = fileKeyOf(keyId)
  const header = `0100${keyId.toString(16).padStart(8, "0")}`
  const aad = Buffer.concat([Buffer.from(label), hex(`${header}${clusterId}0003${place}`)])
  const nonce = createHmac("sha256", Buffer.from(hkdfSync("sha256", key, "", "sealog/nonce", 32)))
    .update(Buffer.concat([Buffer.of(0, 0, 0, aad.length), aad, plaintext]))
    .digest()
    .subarray(0, 12)
  const cipher = createCipheriv("aes-256-gcm", key, nonce).setAAD(aad)
  const parts = [nonce, cipher.update(plaintext), cipher.final(), cipher.getAuthTag()]
  return header + Buffer.concat(parts).toString("hex")
}

const recordOf = (source: NameKeys.NameKeys) =>
  Result.getOrThrow(NamesRecord.decode(groupId, source.record()))

/** Returns the row with each bit flipped, with each shorter length, and with one more byte. */
function* damaged(row: Uint8Array): Generator<Buffer> {
  for (let bit = 0; bit < 8 * row.length; bit++) {
    const copy = Buffer.from(row)
    copy[bit >>> 3]! ^= 1 << (bit & 7)
    yield copy
  }
  for (let length = 0; length < row.length; length++) yield Buffer.from(row.subarray(0, length))
  yield Buffer.concat([row, Buffer.of(0)])
}

const likeKey = (cluster: string, fill: number) =>
  new DataKey(
    { id: 7 as KeyId, purpose: "storage", clusterId: cluster as ClusterId },
    new Uint8Array(32).fill(fill)
  )

const strangers = Object.entries({
  salt: NameKeys.make(groupId, { ...head, salt: Buffer.alloc(16, 0x5b) }, dataKeyOf(7)),
  group: NameKeys.make(4 as GroupId, head, dataKeyOf(7)),
  "key id": NameKeys.make(groupId, head, dataKeyOf(8)),
  "DEK with the same id": NameKeys.make(groupId, head, likeKey(clusterId, 8)),
  cluster: NameKeys.make(groupId, head, likeKey("cd".repeat(16), 7))
})

describe("in a state file with encrypted key names", () => {
  const node = keys.sealNode(258, leaf)
  const record = keys.sealRecord("members", grantKey, grant)

  it("a leaf of the name tree encrypts to independently computed bytes, with its name count and key id readable in the header", () => {
    expect(node.toString("hex")).toBe(`0001${envelopeOf(7, "T", "0000000001020001", leaf)}`)
    expect(NameKeys.headerOf(node)).toEqual({ names: 1, keyId: 7 })
    expect(keys.openNode(258, node)).toEqual(leaf)
  })

  it("a branch node of the name tree encrypts to independently computed bytes, with a name count of 0 in its header", () => {
    const row = keys.sealNode(0, branch)
    expect(row.toString("hex")).toBe(`0000${envelopeOf(7, "T", "0000000000000000", branch)}`)
    expect(keys.openNode(0, row)).toEqual(branch)
  })

  it("a record that may contain a key name, such as a grant, encrypts to independently computed bytes", () => {
    expect(record.toString("hex")).toBe(`80${envelopeOf(7, "P", "0102617070", grant)}`)
    const progress = keys.sealRecord("sidecar", hex("01"), grant)
    expect(progress.toString("hex")).toBe(`80${envelopeOf(7, "P", "0201", grant)}`)
    expect(keys.openRecord("members", grantKey, record)).toEqual(grant)
  })

  it("a name tree node or a record fails to decrypt if any bit is flipped, or if it is truncated or extended", () => {
    for (const row of damaged(node)) expect(() => keys.openNode(258, row)).toThrow(RecordCorrupted)
    for (const row of damaged(record)) {
      expect(() => keys.openRecord("members", grantKey, row)).toThrow(RecordCorrupted)
    }
  })

  it("a row fails to decrypt if it is moved to another tree node id, table or row key, or its name count is changed", () => {
    const recounted = Buffer.concat([hex("0002"), node.subarray(2)])
    const asRecord = Buffer.concat([hex("80"), node.subarray(2)])
    const attempts = [
      () => keys.openNode(259, node),
      () => keys.openNode(258 + 2 ** 40, node),
      () => keys.openNode(258, recounted),
      () => keys.openRecord("sidecar", grantKey, record),
      () => keys.openRecord("members", hex("02617071"), record),
      () => keys.openRecord("members", hex("0000000001020001"), asRecord)
    ]
    for (const attempt of attempts) expect(attempt).toThrow(RecordCorrupted)
  })

  it.each(strangers)(
    "neither a name tree node nor a record decrypts with a name key that was made for another %s",
    (_, other) => {
      expect(() => other.openNode(258, node)).toThrow(RecordCorrupted)
      expect(() => other.openRecord("members", grantKey, record)).toThrow(RecordCorrupted)
      expect(() => other.withCarriedOf(recordOf(keys))).toThrow(RecordCorrupted)
    }
  )

  it("the plaintext record of a grant or of re-encryption progress is never mistaken for an encrypted record", () => {
    const index = 1 as LogIndex
    const progress = RewriteRecord.encode(groupId, {
      ...{ keyId: 0x80808080 as KeyId, begunIndex: index, endedIndex: index, clearUntil: index },
      seenCount: 0,
      next: { table: "kv", from: Buffer.of(0x80) }
    })
    for (const row of [grantRow("a".repeat(20), Buffer.alloc(128, 0x80)).value, progress]) {
      expect(NameKeys.isSealedRecord(row)).toBe(false)
      expect(() => keys.openRecord("members", grantKey, row)).toThrow(RecordCorrupted)
    }
  })
})

describe("the earlier name keys that a sealed file keeps after DEK rotations", () => {
  const second = keys.rotated(dataKeyOf(8))
  const third = second.rotated(dataKeyOf(9))
  const newest = NameKeys.make(groupId, head, dataKeyOf(9))

  it("are stored encrypted under the active name key, and match independently computed bytes", () => {
    const carried = [7, 8].map((id) => `0000000${id}${clusterId}${fileKeyOf(id).toString("hex")}`)
    const bodyOf = (source: NameKeys.NameKeys) => source.record().subarray(0, -4).toString("hex")
    expect(bodyOf(third)).toBe(headHex + envelopeOf(9, "K", headHex, hex(carried.join(""))))
    expect(bodyOf(keys)).toBe(headHex + envelopeOf(7, "K", headHex, hex("")))
  })

  it("still decrypt their name tree nodes when the file is reopened with only the active DEK", () => {
    const reopened = newest.withCarriedOf(recordOf(third))
    for (const source of [keys, second, third]) {
      expect(reopened.openNode(1, source.sealNode(1, leaf))).toEqual(leaf)
    }
    expect(NameKeys.headerOf(reopened.sealNode(1, leaf)).keyId).toBe(9)
  })

  it("still decrypt their name tree nodes if their DEK was created under another cluster id", () => {
    const earlier = NameKeys.make(groupId, head, likeKey("cd".repeat(16), 7))
    const reopened = newest.withCarriedOf(recordOf(earlier.rotated(dataKeyOf(9))))
    expect(reopened.openNode(1, earlier.sealNode(1, leaf))).toEqual(leaf)
  })

  it("can no longer decrypt name tree nodes once they are dropped from the file's record", () => {
    const reopened = newest.withCarriedOf(recordOf(third.withoutCarried()))
    expect(() => reopened.openNode(1, keys.sealNode(1, leaf))).toThrow(RecordCorrupted)
  })

  it("fail to load if their ciphertext, or a plaintext field of the record that stores them, was changed", () => {
    const record = recordOf(third)
    const changed = [
      ...Array.from(damaged(record.envelope), (envelope) => ({ ...record, envelope })),
      { ...record, plaintextUntil: 0 as LogIndex },
      { ...record, salt: Buffer.alloc(16) }
    ]
    for (const each of changed) expect(() => newest.withCarriedOf(each)).toThrow(RecordCorrupted)
  })

  it("print as <redacted>", () => {
    const { active, carried } = third
    expect(inspect([active, ...carried])).toBe("[ <redacted>, <redacted>, <redacted> ]")
  })
})
