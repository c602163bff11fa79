import { createHmac, hkdfSync, type KeyObject, randomBytes } from "node:crypto"
import { inspect } from "node:util"
import { describe, expect, it } from "@effect/vitest"
import * as Schema from "effect/Schema"
import * as Nonce from "../../../src/domain/encryption/Nonce.ts"
import { hex } from "../base/bytes/Decoding.ts"
import * as Samples from "./Samples.ts"

const { kek, raftKey, storageKey } = Samples
const [aad, plaintext] = [Buffer.from("aad"), Buffer.from("plaintext")]

/**
 * The parts are short, so the samples include equal parts and inputs that differ only in where a part ends.
 */
const part = Schema.Literals(["", "a", "b", "ab", "ba", "aab"])

const hmacOf = (key: KeyObject | Buffer, aad: Buffer, plaintext: Buffer) => {
  const aadLength = Buffer.alloc(4)
  aadLength.writeUInt32BE(aad.length)
  const message = Buffer.concat([aadLength, aad, plaintext])
  return createHmac("sha256", key).update(message).digest().subarray(0, Nonce.bytes)
}

/** Compares the nonce of random bytes with Node's HMAC, and checks that none of the bytes stays behind. */
const expectHmac = (key: typeof raftKey, aadBytes: number, plaintextBytes: number) => {
  const [aad, plaintext] = [randomBytes(aadBytes), randomBytes(plaintextBytes)]
  const hmacKey = Buffer.from(hkdfSync("sha256", key.material, "", "sealog/nonce", 32))
  expect(key.nonceOf(aad, plaintext)).toEqual(hmacOf(hmacKey, aad, plaintext))
  expect(Nonce.scratch.some((byte) => byte !== 0)).toBe(false)
}

const upTo = (maximum: number) => Schema.Int.check(Schema.isBetween({ minimum: 0, maximum }))

describe("a derived nonce", () => {
  // Made with Python's `cryptography` (HKDF) and `hmac`, from SPEC §6: key 40…5f.
  it("equals the independently computed bytes for a sample DEK, AAD and plaintext", () => {
    const nonce = new Nonce.NonceKey(raftKey.material).nonceOf(aad, plaintext)
    expect(nonce).toEqual(hex("55bba6ec5e9d132d0046773e"))
    expect(raftKey.nonceOf(aad, plaintext)).toEqual(nonce)
  })

  it.prop(
    "is the same for two inputs only if both their AAD and their plaintext are equal",
    {
      a: Schema.Struct({ aad: part, plaintext: part }),
      b: Schema.Struct({ aad: part, plaintext: part })
    },
    ({ a, b }) => {
      const nonceOf = (parts: typeof a) =>
        raftKey.nonceOf(Buffer.from(parts.aad), Buffer.from(parts.plaintext)).toString("hex")
      const areSame = a.aad === b.aad && a.plaintext === b.plaintext
      expect(nonceOf(a) === nonceOf(b)).toBe(areSame)
    },
    { arbitrary: { runs: 1_000, seed: 21 } }
  )

  it("differs for the same input under each encryption key, including derived keys", () => {
    const keys = [raftKey, storageKey, kek, storageKey.derived("a"), storageKey.derived("b")]
    const nonces = keys.map((key) => key.nonceOf(aad, plaintext).toString("hex"))
    expect(new Set(nonces).size).toBe(keys.length)
  })

  it("does not use the encryption key itself as its HMAC key", () => {
    expect(raftKey.nonceOf(aad, plaintext)).not.toEqual(hmacOf(raftKey.material, aad, plaintext))
  })

  it.prop(
    "equals the truncated HMAC of node:crypto for random inputs, and leaves the scratch buffer zeroed",
    { use: upTo(20), aadBytes: upTo(300), plaintextBytes: upTo(2 * Nonce.shortBytesMax) },
    ({ aadBytes, plaintextBytes, use }) =>
      expectHmac(storageKey.derived(`use ${use}`), aadBytes, plaintextBytes),
    { arbitrary: { runs: 1_000, seed: 22 } }
  )

  it("equals the truncated HMAC of node:crypto for input lengths around the SHA-256 block size and around shortBytesMax", () => {
    for (let bytes = 0; bytes <= 130; bytes++) {
      expectHmac(raftKey, 0, bytes)
      expectHmac(storageKey, bytes, 0)
      expectHmac(raftKey, bytes, Nonce.shortBytesMax - 65)
    }
  })

  it("comes from a NonceKey that shows none of its bytes when it is printed", () => {
    expect(inspect(new Nonce.NonceKey(raftKey.material), { showHidden: true })).toBe("NonceKey {}")
  })
})
