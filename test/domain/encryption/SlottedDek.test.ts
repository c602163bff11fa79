import { describe, expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import { KeyEncryptionKey } from "../../../src/domain/encryption/DataKey.ts"
import * as KeySlot from "../../../src/domain/encryption/KeySlot.ts"
import * as SlottedDek from "../../../src/domain/encryption/SlottedDek.ts"
import * as WrappedDek from "../../../src/domain/encryption/WrappedDek.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import { describeTotalDecoder, failureOf, flippedBits, hex } from "../base/bytes/Decoding.ts"
import * as Samples from "./Samples.ts"

const { kek, raftIdentity: identity, raftKey } = Samples
const other = new KeyEncryptionKey(Samples.keyBytes(0xa0))
const stranger = new KeyEncryptionKey(Samples.keyBytes(0x20))
const slots: ReadonlyArray<KeySlot.KeySlot> = [
  { name: "kek", kind: "node", publicKey: kek.slotKey },
  { name: "safe", kind: "recovery", publicKey: other.slotKey }
]

// Made by Python's `cryptography` (X25519, HKDF, AESGCM) from parts written out by hand: KEKs 80…9f and
// a0…bf, DEK 40…5f.
const golden = hex(`
  0200549ae446d5ce5e97b96dc8d847e505723044f8b3b928cd8d990ead1b7968cd140200036b656b2052d609293af6da
  34adeda65dc2e21848f2bb8c5e42ab4203055b2a030964430149662055d32d44796f143d3eb56f21795454714106656e
  36ddc77675aa75d01b9eb48ef7db8cfd7c915a54ae8fb303b910f503f7f8f75198f3df7bdd0104736166657e477c476c
  62f9893c2135e9fbdec8df535ebfd36fb2e8532ba961c4ee0dae1b01d6edda682373f30e3435f5431f0d1dfe7f0f1792
  41c5b42177fced7ad07f71026a7372fe2fb750b85f6333f23fbe42f4e7d4778a6b63d3d852e1975c`)

const open = (from: KeyEncryptionKey, wrapped: Uint8Array) =>
  SlottedDek.unwrap({ kek: from, identity }, wrapped)

describe("SlottedDek, a DEK that is wrapped for several KEKs with one slot each,", () => {
  it("encodes a sample to the expected fixed bytes, which each of its KEKs can unwrap", () => {
    expect(SlottedDek.seal({ slots, isExposed: false }, raftKey)).toEqual(golden)
    for (const from of [kek, other]) {
      const opened = Result.getOrThrow(open(from, golden))
      expect(opened.material.equals(raftKey.material)).toBe(true)
      expect(opened.purpose).toBe("raft")
    }
  })

  it("fails to unwrap with an unlisted KEK or another key id, purpose or cluster, and never yields a wrong DEK after a bit flip", () => {
    expect(failureOf(open(stranger, golden))).toMatchObject({ reason: "unknownKeyId" })
    const identities = [
      { ...identity, purpose: "storage" as const },
      { ...identity, id: Samples.key(1) },
      { ...identity, clusterId: Samples.otherClusterId }
    ]
    for (const each of identities) {
      const opened = SlottedDek.unwrap({ kek, identity: each }, golden)
      expect(failureOf(opened)).toMatchObject({ reason: "tagMismatch" })
    }
    for (const { changed } of flippedBits(golden)) {
      const opened = [kek, other, stranger].flatMap((from) => {
        const key = Result.getOrUndefined(open(from, changed))
        return key === undefined ? [] : [key]
      })
      for (const key of opened) expect(key.material.equals(raftKey.material)).toBe(true)
    }
  })

  it.each(["", "new kek", "production-kek-2027-january"])(
    "opens although 1.11.0 has stored the slot name '%s', but is never written with that name",
    (name) => {
      const rest = golden.subarray(37 + golden[36]!)
      const stored = Buffer.concat([
        golden.subarray(0, 36),
        Buffer.of(name.length),
        Buffer.from(name),
        rest
      ])
      expect(Result.getOrThrow(open(kek, stored)).material.equals(raftKey.material)).toBe(true)
      expect(SlottedDek.read(stored)!.slots[0]!.name).toBe(`slot-${kek.slotKey.slice(0, 8)}`)
      expect(() =>
        SlottedDek.seal({ slots: [{ ...slots[0]!, name }], isExposed: false }, raftKey)
      ).toThrow("valid name")
    }
  )

  it("reports its slots, and whether it was once wrapped for a KEK that has since been removed", () => {
    expect(SlottedDek.read(golden)).toMatchObject({ slots, isExposed: false })
    const exposed = SlottedDek.seal({ slots: slots.slice(1), isExposed: true }, raftKey)
    expect(SlottedDek.read(exposed)).toMatchObject({ slots: slots.slice(1), isExposed: true })
    expect(failureOf(open(kek, exposed))).toMatchObject({ reason: "unknownKeyId" })
  })

  it("also unwraps a DEK in the older format for a single KEK", () => {
    const wrapped = WrappedDek.wrap(kek, raftKey)
    expect(SlottedDek.read(wrapped)).toBeUndefined()
    expect(Result.isSuccess(open(kek, wrapped))).toBe(true)
    expect(Result.isFailure(open(other, wrapped))).toBe(true)
  })

  it("stays within the size limit of a wrapped DEK when all slots are used", () => {
    const all = Array.from({ length: KeySlot.countMax }, (_, at) => ({
      name: `${at}`.repeat(24),
      kind: "node" as const,
      publicKey: new KeyEncryptionKey(Samples.keyBytes(at)).slotKey
    }))
    const wrapped = SlottedDek.seal({ slots: all, isExposed: false }, raftKey)
    expect(wrapped.length).toBeLessThanOrEqual(Limits.wrappedDekBytesMax)
    expect(SlottedDek.read(wrapped)?.slots).toEqual(all)
  })

  it("accepts a KEK's X25519 public key for a slot, and refuses the low-order points 0 and 1", () => {
    expect(KeySlot.isUsable(kek.slotKey)).toBe(true)
    for (const none of ["00".repeat(32), `01${"00".repeat(31)}`]) {
      expect(KeySlot.isUsable(none)).toBe(false)
    }
  })

  describeTotalDecoder("slotted DEK", {
    decode: SlottedDek.decode,
    failures: ["Malformed"],
    valid: [golden]
  })
})
