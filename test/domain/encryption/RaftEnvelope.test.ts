import { createCipheriv } from "node:crypto"
import { describe, expect, it } from "@effect/vitest"
import { gcm } from "@noble/ciphers/aes.js"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import { DataKey } from "../../../src/domain/encryption/DataKey.ts"
import * as RaftEnvelope from "../../../src/domain/encryption/RaftEnvelope.ts"
import { GroupId, LogIndex, Term } from "../../../src/domain/Ids.ts"
import * as ProposalEnvelope from "../../../src/domain/replication/log/ProposalEnvelope.ts"
import * as Encoders from "../../support/Encoders.ts"
import { bytesOf, failureOf, flippedBits, hex } from "../base/bytes/Decoding.ts"
import * as Samples from "./Samples.ts"

const { clusterId, groupId, keyId, raftKey, raftKeyBytes } = Samples
const place = { groupId, term: Samples.term(6), index: Samples.index(7) }
const sealOptions = { ...place, key: raftKey }
const keys = Samples.holding(raftKey)
const body = Buffer.from("\0payload", "latin1")

// Made by Python's `cryptography` (AESGCM, that is OpenSSL) from header, nonce and AAD written out by
// hand: key 40…5f, AAD "R" 01 00 a1b2c3d4 00…0f 0005 …06 …07, nonce by SPEC §6.
const golden = hex(`01 00 a1b2c3d4 a092cead46dc0c38ab0d469c
  5c89e9258574ae00 4ea60c82eb8372e2a758b2fdd43811af`)
// The same for an empty body at group 0, term 1, index 1.
const goldenEmpty = hex("01 00 a1b2c3d4 e5817047ffca8749007a4676 170cd8b11c115f9d9c99560af5a3b718")
// The same as `golden`, with a nonce made of counters: 0002 0003 0000000000000004.
const goldenCounted = hex(`01 00 a1b2c3d4 0002 0003 0000000000000004
  dd34047c1578e70d 9d13c25893a4cd50f5b47db6c6a4c038`)

const open = (sealed: Uint8Array, at: Partial<RaftEnvelope.OpenOptions> = {}) =>
  RaftEnvelope.open({ ...place, keys, ...at }, sealed)

/** Builds the AAD independently of the envelope's code. */
const aadOf = (at: { groupId: number; term: number; index: number }) => {
  const aad = Buffer.alloc(41)
  aad.write("R\x01\x00", "latin1")
  aad.writeUInt32BE(keyId, 3)
  aad.write(clusterId, 7, "hex")
  aad.writeUInt16BE(at.groupId, 23)
  aad.writeBigUInt64BE(BigInt(at.term), 25)
  aad.writeBigUInt64BE(BigInt(at.index), 33)
  return aad
}

describe("RaftEnvelope", () => {
  it("encrypts a sample to the expected fixed bytes, which are 34 bytes longer than the plaintext", () => {
    expect(Encoders.sealEntry(sealOptions, body)).toEqual(golden)
    expect(golden.length).toBe(body.length + RaftEnvelope.overheadBytes)
    const first = { groupId: GroupId.make(0), term: Samples.term(1), index: Samples.index(1) }
    expect(Encoders.sealEntry({ ...sealOptions, ...first }, Buffer.alloc(0))).toEqual(goldenEmpty)
    expect(Result.getOrThrow(open(golden))).toEqual(body)
  })

  it("decrypts a fixed sample whose nonce came from a counter instead of being derived", () => {
    expect(Result.getOrThrow(open(goldenCounted))).toEqual(body)
  })

  it.prop(
    "can be decrypted by an independent AES-GCM implementation, and decrypts what that implementation encrypted",
    { groupId: GroupId, term: Term, index: LogIndex, body: Schema.Uint8Array },
    ({ body, ...at }) => {
      const sealed = Encoders.sealEntry({ ...sealOptions, ...at }, body)
      const other = gcm(raftKeyBytes(), raftKey.nonceOf(aadOf(at), body), aadOf(at))
      expect(other.decrypt(sealed.subarray(18))).toEqual(body)
      const theirs = Buffer.concat([sealed.subarray(0, 18), other.encrypt(body)])
      expect(bytesOf(theirs)).toEqual(bytesOf(sealed))
      expect(bytesOf(Result.getOrThrow(open(theirs, at)))).toEqual(body)
    },
    { arbitrary: { runs: 100, seed: 23, size: 200 } }
  )

  it("fails to decrypt if any bit is flipped, with the reason that matches the damaged field", () => {
    for (const { at, changed } of flippedBits(golden)) {
      const reason =
        at === 0 ? "badVersion" : at === 1 ? "badFlag" : at < 6 ? "unknownKeyId" : "tagMismatch"
      expect(failureOf(open(changed))).toMatchObject({ _tag: "RaftUnwrapFailed", reason })
    }
  })

  it("fails to decrypt if it is truncated at any byte or has an extra byte", () => {
    const long = Encoders.sealEntry(sealOptions, Buffer.alloc(40))
    for (let length = 0; length < long.length; length++) {
      const reason = length < 34 ? "truncated" : "tagMismatch"
      expect(failureOf(open(long.subarray(0, length)))).toMatchObject({ reason })
    }
    const longer = Buffer.concat([golden, Buffer.alloc(1)])
    expect(failureOf(open(longer))).toMatchObject({ reason: "tagMismatch" })
  })

  it("fails to decrypt at another group, term or index, or in another cluster", () => {
    for (const at of [
      { groupId: GroupId.make(4) },
      { term: Samples.term(7) },
      { index: Samples.index(8) },
      { term: place.index as number as Term, index: place.term as number as LogIndex }
    ]) {
      expect(failureOf(open(golden, at))).toMatchObject({ ...at, keyId, reason: "tagMismatch" })
    }
    const elsewhere = new DataKey(
      { ...Samples.raftIdentity, clusterId: Samples.otherClusterId },
      raftKeyBytes()
    )
    const opened = open(golden, { keys: Samples.holding(elsewhere) })
    expect(failureOf(opened)).toMatchObject({ reason: "tagMismatch" })
  })

  it("fails to decrypt with a different raft DEK, with a storage DEK, or without a DEK", () => {
    const other = new DataKey(Samples.raftIdentity, Samples.keyBytes(0x41))
    const wrong = open(golden, { keys: Samples.holding(other) })
    expect(failureOf(wrong)).toMatchObject({ reason: "tagMismatch" })
    for (const keys of [Samples.holding(), Samples.holding(Samples.storageKey)]) {
      expect(failureOf(open(golden, { keys }))).toMatchObject({ keyId, reason: "unknownKeyId" })
    }
    expect(() => Encoders.sealEntry({ ...sealOptions, key: Samples.storageKey }, body)).toThrow(
      "raft data key"
    )
  })

  it("refuses a valid authentication tag that is only 4 bytes long", () => {
    const options = { authTagLength: 4 }
    const nonce = golden.subarray(6, 18)
    const cipher = createCipheriv("aes-256-gcm", raftKeyBytes(), nonce, options)
    cipher.setAAD(aadOf(place))
    const ciphertext = Buffer.concat([cipher.update(Buffer.alloc(32)), cipher.final()])
    const header = golden.subarray(0, 18)
    const short = Buffer.concat([header, ciphertext, cipher.getAuthTag()])
    expect(failureOf(open(short))).toMatchObject({ reason: "tagMismatch" })
    const empty = Buffer.concat([header, cipher.getAuthTag()])
    expect(failureOf(open(empty))).toMatchObject({ reason: "truncated" })
  })

  it("fails to decrypt a storage envelope, even if the storage DEK has the same bytes as the raft DEK", () => {
    const key = new DataKey(Samples.storageIdentity, raftKeyBytes())
    const options = {
      key,
      groupId,
      revision: Samples.revision(6),
      storeKey: hex("0000000000000007")
    }
    const value = Encoders.sealValue(options, body)
    expect(failureOf(open(value))).toMatchObject({ reason: "tagMismatch" })
  })

  it("seals into an existing buffer without changing the surrounding bytes", () => {
    const size = body.length + RaftEnvelope.overheadBytes
    const data = ProposalEnvelope.allocate(9n, size)
    RaftEnvelope.sealInto(data, ProposalEnvelope.headerBytes, sealOptions, body)
    expect(ProposalEnvelope.proposalIdOf(data)).toBe(9n)
    expect(bytesOf(ProposalEnvelope.bodyOf(data)!)).toEqual(bytesOf(golden))
    expect(() => RaftEnvelope.sealInto(Buffer.alloc(10), 0, sealOptions, body)).toThrow("inside")
  })

  it("reports the entry's group, term and index and the key id when decryption fails", () => {
    const { groupId, index, term } = place
    const failure = failureOf(open(golden.subarray(0, 20)))
    expect(failure).toMatchObject({ groupId, index, term, keyId, reason: "truncated" })
    expect(failureOf(open(hex("01 00")))).toMatchObject({ keyId: 0 })
    expect(failure.message).toContain("entry 7 of term 6 in group 5")
  })

  it.prop(
    "returns RaftUnwrapFailed instead of throwing when it decrypts random bytes",
    { bytes: Schema.Uint8Array },
    ({ bytes }) => {
      expect(failureOf(open(bytes))._tag).toBe("RaftUnwrapFailed")
      const headed = Buffer.concat([golden.subarray(0, 6), bytes])
      expect(failureOf(open(headed))._tag).toBe("RaftUnwrapFailed")
    },
    { arbitrary: { runs: 300, seed: 24, size: 80 } }
  )
})
