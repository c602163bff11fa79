import { describe, expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import { DataKey } from "../../../../src/domain/encryption/DataKey.ts"
import { GroupId, KeyId, LogIndex } from "../../../../src/domain/Ids.ts"
import { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import * as ResultEnvelope from "../../../../src/domain/store/session/ResultEnvelope.ts"
import { flippedBits, hex } from "../../base/bytes/Decoding.ts"
import * as Samples from "../../encryption/Samples.ts"

const binding: ResultEnvelope.Binding = {
  groupId: GroupId.make(5),
  index: LogIndex.make(0x0a0b0c0d0e0f),
  position: 3,
  sessionId: SessionId.make("d0d1d2d3d4d5d6d7d8d9dadbdcdddedf"),
  sequence: 0x0102030405
}
const result = Buffer.from("a result")
const keys = Samples.holding(Samples.storageKey)

// Made with Python's cryptography: HKDF-SHA256 of the DEK (info "sealog/session-result"), AES-256-GCM
// with the AAD of ResultEnvelope.ts put together by hand, and the nonce by SPEC §6.
const golden = hex(`01 00 a1b2c3d4 3392e4300df83961d2e2e75c
  6eb2102c9e015bd5 3b8e461b3cf32ff80d5dadafd60f8260`)
// The same with a nonce of counters: 0005 0a0b0c0d0e0f 00000003.
const goldenCounted = hex(`01 00 a1b2c3d4 0005 0a0b0c0d0e0f 00000003
  8d95732babb8a931 f41eb776334ce414580b8f15a96510a4`)

const open = (changed: Partial<ResultEnvelope.Binding>, sealed: Uint8Array = golden) =>
  ResultEnvelope.open(keys, { ...binding, ...changed }, sealed)

describe("the encrypted write result that a session stores for retries", () => {
  it("equals a test vector from an independent implementation, and decrypts back", () => {
    expect(ResultEnvelope.seal(Samples.storageKey, binding, result)).toEqual(golden)
    expect(Result.getOrThrow(open({}))).toEqual(result)
  })

  it("can also be decrypted if its nonce came from a counter instead of being derived", () => {
    expect(Result.getOrThrow(open({}, goldenCounted))).toEqual(result)
  })

  it.each([
    { groupId: GroupId.make(6) },
    { index: LogIndex.make(0x0a0b0c0d0e0e) },
    { position: 4 },
    { sequence: 0x0102030404 },
    { sessionId: SessionId.make("d0d1d2d3d4d5d6d7d8d9dadbdcdddede") }
  ])("fails to decrypt if a field of its AAD differs: %j", (changed) => {
    expect(open(changed)).toMatchObject({ failure: { reason: "tagMismatch" } })
  })

  it("fails to decrypt if any single bit is flipped, or with another DEK", () => {
    for (const { changed } of flippedBits(golden)) {
      expect(Result.isFailure(open({}, changed))).toBe(true)
    }
    const other = new DataKey(Samples.storageIdentity, Samples.keyBytes(0x61))
    expect(ResultEnvelope.open(Samples.holding(other), binding, golden)).toMatchObject({
      failure: { reason: "tagMismatch" }
    })
    expect(ResultEnvelope.open(Samples.holding(Samples.raftKey), binding, golden)).toMatchObject({
      failure: { envelope: "storage", keyId: KeyId.make(0xa1b2c3d4), reason: "unknownKeyId" }
    })
  })
})

describe("a key derived from a DEK", () => {
  it("is cached for each purpose, and differs from its parent key and from the keys for other purposes", () => {
    const { storageKey } = Samples
    expect(storageKey.derived("a")).toBe(storageKey.derived("a"))
    const [a, b] = [storageKey.derived("a"), storageKey.derived("b")]
    expect(a.material.equals(b.material)).toBe(false)
    expect(a.material.equals(storageKey.material)).toBe(false)
    expect(a).toMatchObject(Samples.storageIdentity)
    expect(JSON.stringify(a)).toBe('"<redacted>"')
  })
})
