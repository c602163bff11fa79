/** SPEC §16: only a holder of a KEK can prove a snapshot file, and the proof covers the whole head. */
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import { DataKey, KeyEncryptionKey } from "../../../../src/domain/encryption/DataKey.ts"
import * as SlottedDek from "../../../../src/domain/encryption/SlottedDek.ts"
import type { ClusterId, KeyId, LogIndex, Revision } from "../../../../src/domain/Ids.ts"
import * as NodeKey from "../../../../src/domain/replication/peer/NodeKey.ts"
import {
  type Head,
  provable,
  SnapshotFileReader,
  SnapshotFileWriter
} from "../../../../src/domain/replication/snapshot/SnapshotFile.ts"
import * as SnapshotProof from "../../../../src/domain/replication/snapshot/SnapshotProof.ts"

const clusterId = "0123456789abcdef".repeat(2) as ClusterId
const kekOf = (fill: number) => new KeyEncryptionKey(new Uint8Array(32).fill(fill))
const [kek, other] = [kekOf(9), kekOf(8)]
const slots = [kek, other].map(({ slotKey: publicKey }, at) => ({
  ...{ name: `kek${at}`, kind: "node", publicKey }
})) as Array<SlottedDek.Slotted["slots"][number]>

const keyOf = (fill: number) =>
  new DataKey({ id: 5 as KeyId, purpose: "storage", clusterId }, new Uint8Array(32).fill(fill))
const slotOf = (key: DataKey) => ({
  keyId: key.id,
  wrapped: SlottedDek.seal({ slots, isExposed: false }, key)
})
const key = keyOf(1)
const unproven: Head = {
  clusterId,
  level: 1,
  savedAtMillis: 1_797_739_495_904,
  index: 12 as LogIndex,
  revision: 7 as Revision,
  slot: slotOf(key),
  origin: SnapshotProof.unknown
}
const prove = (head: Head, by = kek) => SnapshotProof.prove(SnapshotProof.keyOf(by), provable(head))
const isProven = (head: Head, by = kek) =>
  SnapshotProof.isProven(SnapshotProof.keyOf(by), provable(head), head.origin)

const clusterKey = NodeKey.ofSeed(new Uint8Array(32).fill(7))
const signerOf = (head: Head) => SnapshotProof.signerOf(provable(head), head.origin)

const readHead = (bytes: Uint8Array): Head => {
  const reader = new SnapshotFileReader()
  reader.push(bytes)
  return Result.getOrThrow(reader.head())!
}

describe("the proof of a snapshot file's origin", () => {
  it("equals a test vector that an independent HMAC implementation computed", () => {
    // Computed with Python's hmac.
    const proof = SnapshotProof.prove(SnapshotProof.keyOf(kek), Buffer.from("SEALFIL"))
    expect(proof.toString("hex")).toBe(
      "f5746d20b71fd6a49eafe8e897b2dc3b1bd350eb5f50932955932ebd31f22a4b"
    )
    const clear: Head = { ...unproven, slot: undefined }
    expect(provable(clear).toString("hex")).toBe(
      "5345414c46494c01000000290123456789abcdef0123456789abcdef000001a2919fc1e0000000000000000c000000000000000700"
    )
  })

  it("is read back from the file, and is valid only for the KEK that made it", () => {
    const head = { ...unproven, origin: { proofs: [prove(unproven)] } }
    const parsedHead = readHead(new SnapshotFileWriter(head, key).begin)
    expect(parsedHead.origin.proofs.map((proof) => Buffer.from(proof))).toEqual(head.origin.proofs)
    expect(isProven(parsedHead)).toBe(true)
    expect(isProven(parsedHead, other)).toBe(false)
    const both = { ...head, origin: { proofs: [prove(unproven, other), prove(unproven)] } }
    expect(isProven(both) && isProven(both, other)).toBe(true)
    expect(isProven(unproven)).toBe(false)
  })

  it("has an HMAC and a signature that both become invalid if a header field or the file's encryption key changes", () => {
    const origin = {
      proofs: [prove(unproven)],
      signature: SnapshotProof.sign(clusterKey, provable(unproven))
    }
    const parsedHead = readHead(new SnapshotFileWriter({ ...unproven, origin }, key).begin)
    expect([isProven(parsedHead), signerOf(parsedHead)]).toEqual([true, NodeKey.pinOf(clusterKey)])
    const changes: ReadonlyArray<Partial<Head>> = [
      { clusterId: "f".repeat(32) as ClusterId },
      { savedAtMillis: 1 },
      { index: 13 as LogIndex },
      { revision: 8 as Revision },
      { slot: slotOf(keyOf(2)) },
      { slot: { ...unproven.slot!, keyId: 6 as KeyId } },
      { slot: undefined }
    ]
    for (const change of changes) {
      const changed = { ...unproven, ...change, origin }
      expect([isProven(changed), signerOf(changed)], Object.keys(change)[0]).toEqual([
        false,
        undefined
      ])
    }
  })

  it("has a signature that identifies the signing key, and that is invalid if any of its bytes changes", () => {
    const signature = SnapshotProof.sign(clusterKey, provable(unproven))
    // Check by hand, with Node's Ed25519 and the fingerprint that clients hold for this key.
    expect(signature.subarray(0, 32).equals(NodeKey.publicOf(clusterKey))).toBe(true)
    const signedBy = (bytes: Uint8Array) =>
      signerOf({ ...unproven, origin: { proofs: [], signature: bytes } })
    expect(signedBy(signature)).toBe(NodeKey.pinOf(clusterKey))
    for (let at = 0; at < signature.length; at++) {
      const changed = Buffer.from(signature)
      changed[at]! ^= 1
      expect(signedBy(changed), `byte ${at}`).toBeUndefined()
    }
    for (const length of [0, 32, 95])
      expect(signedBy(signature.subarray(0, length))).toBeUndefined()
    expect(signedBy(new Uint8Array(96))).toBeUndefined()
  })

  it("cannot be reused for forged content: the header still verifies, but content encrypted with another key fails to decrypt", () => {
    const head = { ...unproven, origin: { proofs: [prove(unproven)] } }
    const forged = new SnapshotFileWriter(head, keyOf(2))
    const reader = new SnapshotFileReader()
    reader.push(Buffer.concat([forged.begin, forged.frame(Buffer.from("forged"), true)]))
    const parsedHead = Result.getOrThrow(reader.head())!
    expect(isProven(parsedHead)).toBe(true)
    // The KEK unwraps the proven key, which is not the key of the frames.
    const identity = { id: parsedHead.slot!.keyId, purpose: "storage", clusterId } as const
    const opened = Result.getOrThrow(SlottedDek.unwrap({ kek, identity }, parsedHead.slot!.wrapped))
    expect(Result.isFailure(reader.next(opened))).toBe(true)
  })
})
