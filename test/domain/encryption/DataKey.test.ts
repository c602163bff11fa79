import { format, inspect } from "node:util"
import { describe, expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import { DataKey, KeyEncryptionKey } from "../../../src/domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../../src/domain/encryption/Errors.ts"
import * as Samples from "./Samples.ts"

const { clusterId, keyBytes } = Samples
const identity = { id: Samples.key(7), purpose: "raft", clusterId } as const

/** Returns every encoding in which the bytes of a sample key could leak. */
const spellings = (bytes: Uint8Array) => [
  Buffer.from(bytes).toString("hex"),
  Buffer.from(bytes).toString("base64"),
  Buffer.from(bytes).toString("latin1"),
  [...bytes.subarray(0, 4)].join(", "),
  [...bytes.subarray(0, 4)].join(","),
  [...bytes.subarray(0, 4)].map((byte) => byte.toString(16)).join(" ")
]

describe("creating an encryption key object", () => {
  it("gives a DEK or KEK that prints as <redacted>, and never shows its bytes, however it is printed", () => {
    for (const key of [
      new DataKey(identity, keyBytes(0x40)),
      new KeyEncryptionKey(keyBytes(0x40))
    ]) {
      expect(String(key)).toBe("<redacted>")
      expect(`${key}`).toBe("<redacted>")
      expect(JSON.stringify({ key })).toBe('{"key":"<redacted>"}')
      expect(inspect(key)).toBe("<redacted>")
      expect(format("%s %o %O %j", key, key, key, key)).not.toMatch(/@ABC|404142/)
      expect(inspect({ nested: [key] }, { depth: 9, showHidden: true })).toContain("<redacted>")
      const prints = [
        inspect(key, { customInspect: false, showHidden: true, depth: 9 }),
        inspect(key.material, { showHidden: true, depth: 9 }),
        Cause.pretty(Cause.die(key)),
        JSON.stringify(Object.entries(key))
      ]
      for (const print of prints) {
        for (const spelling of spellings(keyBytes(0x40))) expect(print).not.toContain(spelling)
      }
    }
  })

  it("overwrites the input buffer with zeros, for both a DEK and a KEK", () => {
    const dek = keyBytes(0x40)
    const kek = keyBytes(0x60)
    const key = new DataKey(identity, dek)
    expect(dek).toEqual(new Uint8Array(32))
    new KeyEncryptionKey(kek)
    expect(kek).toEqual(new Uint8Array(32))
    expect(new Uint8Array(key.material.export())).toEqual(keyBytes(0x40))
  })

  it("throws for a DEK whose bytes are part of a larger buffer, or whose key id is 0", () => {
    const pool = new Uint8Array(64)
    expect(() => new DataKey(identity, pool.subarray(0, 32))).toThrow("buffer of their own")
    expect(() => new DataKey({ ...identity, id: Samples.key(0) }, keyBytes(1))).toThrow("no key")
  })

  it("accepts a KEK whose bytes are part of a larger buffer, and zeroes only those bytes", () => {
    const pool = Buffer.alloc(48, 5)
    pool.set(keyBytes(0x60), 8)
    const kek = new KeyEncryptionKey(pool.subarray(8, 40))
    expect(new Uint8Array(kek.material.export())).toEqual(keyBytes(0x60))
    const around = Buffer.alloc(8, 5)
    expect(pool).toEqual(Buffer.concat([around, Buffer.alloc(32), around]))
    const text = Buffer.from(keyBytes(0x60)).toString("base64")
    const natural = new KeyEncryptionKey(Buffer.from(text, "base64"))
    expect(natural.material.equals(kek.material)).toBe(true)
  })

  it("throws KekUnavailable for a KEK of the wrong length, or from a buffer that an earlier KEK has already zeroed", () => {
    const refusalOf = (bytes: Uint8Array) => {
      try {
        new KeyEncryptionKey(bytes)
        return undefined
      } catch (error) {
        return error
      }
    }
    for (const size of [0, 31, 33]) {
      const refusal = refusalOf(new Uint8Array(size))
      expect(refusal).toBeInstanceOf(KekUnavailable)
      expect(refusal).toMatchObject({ reason: "wrongSize", detail: `${size} bytes` })
    }
    const bytes = keyBytes(0x60)
    expect(refusalOf(bytes)).toBeUndefined()
    expect(refusalOf(bytes), "they are zeros by now").toMatchObject({ reason: "missing" })
    bytes.set(keyBytes(0x60))
    expect(refusalOf(bytes)).toBeUndefined()
    const zeros = new Uint8Array(32)
    expect([refusalOf(zeros), refusalOf(zeros)], "a key of tests").toEqual([undefined, undefined])
  })

  it("gives a DEK that exposes the id, purpose and cluster id that were passed in", () => {
    const key = new DataKey(identity, keyBytes(0x40))
    expect([key.id, key.purpose, key.clusterId]).toEqual([7, "raft", clusterId])
    expect(key.clusterIdBytes.toString("hex")).toBe(clusterId)
  })
})
