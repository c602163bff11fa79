import * as Result from "effect/Result"
import { expect, it } from "vitest"
import { DataKey } from "../../../../src/domain/encryption/DataKey.ts"
import type { ClusterId, KeyId } from "../../../../src/domain/Ids.ts"
import * as NodeKey from "../../../../src/domain/replication/peer/NodeKey.ts"
import * as SealedNodeKey from "../../../../src/domain/replication/peer/SealedNodeKey.ts"

const clusterId = "ab".repeat(16) as ClusterId
const dekOf = (fill: number) =>
  new DataKey({ id: 7 as KeyId, purpose: "storage", clusterId }, new Uint8Array(32).fill(fill))
const previous = () => NodeKey.ofSeed(new Uint8Array(32).fill(3))
const wrapped = new Uint8Array(61).fill(9)

it("a node's TLS key is derived from a DEK; its record returns the previous TLS key, and holds neither that key nor the DEK in plaintext", () => {
  const sealed = SealedNodeKey.seal(dekOf(1), wrapped, previous())
  const bytes = SealedNodeKey.encode(sealed)
  const read = Result.getOrThrow(SealedNodeKey.decode(bytes))
  expect(read).toEqual({ ...sealed, wrapped: Buffer.from(wrapped) })
  const before = SealedNodeKey.previousOf(read, dekOf(1))
  expect(before && NodeKey.pinOf(before)).toBe(NodeKey.pinOf(previous()))
  const pin = NodeKey.pinOf(SealedNodeKey.keyOf(dekOf(1)))
  expect(NodeKey.pinOf(SealedNodeKey.keyOf(dekOf(1)))).toBe(pin)
  expect(NodeKey.pinOf(SealedNodeKey.keyOf(dekOf(2)))).not.toBe(pin)
  for (const secret of [dekOf(1).material.export(), NodeKey.seedOf(previous())]) {
    expect(bytes.includes(secret)).toBe(false)
  }
})

it("the encrypted record of a node's TLS key cannot be read with a flipped bit, when truncated, or with the wrong decryption key", () => {
  const sealed = SealedNodeKey.seal(dekOf(1), wrapped, previous())
  const bytes = SealedNodeKey.encode(sealed)
  for (let bit = 0; bit < 8 * bytes.length; bit++) {
    const changed = Buffer.from(bytes)
    changed[bit >> 3]! ^= 1 << (bit & 7)
    expect(Result.isFailure(SealedNodeKey.decode(changed)), `bit ${bit}`).toBe(true)
  }
  for (let length = 0; length < bytes.length; length++) {
    expect(Result.isFailure(SealedNodeKey.decode(bytes.subarray(0, length)))).toBe(true)
  }
  expect(SealedNodeKey.previousOf(sealed, dekOf(2))).toBeUndefined()
  const forged = Buffer.from(sealed.previous)
  forged[40]! ^= 1
  expect(SealedNodeKey.previousOf({ ...sealed, previous: forged }, dekOf(1))).toBeUndefined()
})
