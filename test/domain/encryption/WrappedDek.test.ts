import { describe, expect, it } from "@effect/vitest"
import { gcm } from "@noble/ciphers/aes.js"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import {
  DataKey,
  type DataKeyIdentity,
  KeyEncryptionKey
} from "../../../src/domain/encryption/DataKey.ts"
import * as WrappedDek from "../../../src/domain/encryption/WrappedDek.ts"
import { failureOf, flippedBits, hex } from "../base/bytes/Decoding.ts"
import * as Samples from "./Samples.ts"

const { clusterId, kek, keyId, raftIdentity, raftKey } = Samples

// Made by Python's `cryptography` (AESGCM) from parts written out by hand: KEK 80…9f, DEK 40…5f, AAD
// "K" 00…0f a1b2c3d4 02, nonce by SPEC §6.
const golden = hex(`01 1acb04af472101768209a76e
  3986c544bce9a28d7d83c897e507ad6807db6cbb59df5766548e2b50a4a7e7b1
  f728f8909aa5ee7178b4ec9a7e155038`)
// The same for DEK 60…7f, key 1, purpose storage.
const goldenStorage = hex(`01 db2dc2629e9abd306097037a
  a23e4bccf614f02144189183134679c26bf71727b006d59fd4470c737f88c36b
  ef113a14b313c948a1d75925421b1ef1`)
// The same as `golden`, with the nonce f0…fb.
const goldenDrawn = hex(`01 f0f1f2f3f4f5f6f7f8f9fafb
  bd7fc66720827c77b64062794203c5023a6b409f04fe728a8d469a285f012adf
  73d5dff70d2a3de6ba5cd8f7ed8a9987`)

const unwrap = (wrapped: Uint8Array, identity: DataKeyIdentity = raftIdentity) =>
  WrappedDek.unwrap({ kek, identity }, wrapped)

describe("WrappedDek", () => {
  it("wraps a sample DEK into the expected 61 bytes", () => {
    expect(WrappedDek.wrap(kek, raftKey)).toEqual(golden)
    const identity = { id: Samples.key(1), purpose: "storage", clusterId } as const
    const storage = new DataKey(identity, Samples.storageKeyBytes())
    expect(WrappedDek.wrap(kek, storage)).toEqual(goldenStorage)
    expect(golden.length).toBe(WrappedDek.bytes)
  })

  it("unwraps a DEK that was wrapped with an arbitrary nonce instead of a derived nonce", () => {
    const key = Result.getOrThrow(unwrap(goldenDrawn))
    expect(new Uint8Array(key.material.export())).toEqual(Samples.raftKeyBytes())
  })

  it("unwraps to the original DEK, with its key id, purpose and cluster id", () => {
    const key = Result.getOrThrow(unwrap(golden))
    expect(new Uint8Array(key.material.export())).toEqual(Samples.raftKeyBytes())
    expect([key.id, key.purpose, key.clusterId]).toEqual([keyId, "raft", clusterId])
    expect(key.material.equals(raftKey.material)).toBe(true)
  })

  it("can be decrypted by an independent AES-GCM implementation, and decrypts what that implementation encrypted", () => {
    const aad = hex(`4b ${clusterId} a1b2c3d4 02`)
    const nonce = golden.subarray(1, 13)
    const other = gcm(Samples.kekBytes(), nonce, aad)
    expect(other.decrypt(golden.subarray(13))).toEqual(Samples.raftKeyBytes())
    const theirs = Buffer.concat([hex("01"), nonce, other.encrypt(Samples.keyBytes(3))])
    const key = Result.getOrThrow(unwrap(theirs))
    expect(new Uint8Array(key.material.export())).toEqual(Samples.keyBytes(3))
  })

  it("fails to unwrap if any single bit is flipped", () => {
    for (const { at, changed } of flippedBits(golden)) {
      const reason = at === 0 ? "badVersion" : "tagMismatch"
      const failure = failureOf(unwrap(changed))
      expect(failure).toMatchObject({
        _tag: "EnvelopeRefused",
        envelope: "wrappedDek",
        keyId,
        reason
      })
    }
  })

  it("fails to unwrap if it is truncated at any byte or has an extra byte", () => {
    for (let length = 0; length < golden.length; length++) {
      const failure = failureOf(unwrap(golden.subarray(0, length)))
      expect(failure).toMatchObject({ reason: "truncated" })
    }
    const longer = unwrap(Buffer.concat([golden, Buffer.alloc(1)]))
    expect(failureOf(longer)).toMatchObject({ reason: "tagMismatch" })
  })

  it("fails to unwrap with another key id, purpose, cluster id or KEK", () => {
    for (const identity of [
      { ...raftIdentity, id: Samples.key(keyId + 1) },
      { ...raftIdentity, purpose: "storage" as const },
      { ...raftIdentity, clusterId: Samples.otherClusterId }
    ]) {
      expect(failureOf(unwrap(golden, identity))).toMatchObject({ reason: "tagMismatch" })
    }
    const other = new KeyEncryptionKey(Samples.keyBytes(0x81))
    const wrong = WrappedDek.unwrap({ kek: other, identity: raftIdentity }, golden)
    expect(failureOf(wrong)).toMatchObject({ reason: "tagMismatch" })
  })

  it.prop(
    "returns EnvelopeRefused instead of throwing when it unwraps random bytes",
    { bytes: Schema.Uint8Array },
    ({ bytes }) => {
      expect(failureOf(unwrap(bytes))._tag).toBe("EnvelopeRefused")
      const headed = Buffer.concat([golden.subarray(0, 13), bytes, Buffer.alloc(61)]).subarray(
        0,
        61
      )
      expect(failureOf(unwrap(headed))._tag).toBe("EnvelopeRefused")
    },
    { arbitrary: { runs: 200, seed: 27, size: 60 } }
  )
})
