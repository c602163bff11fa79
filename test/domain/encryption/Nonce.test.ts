import { describe, expect, it } from "@effect/vitest"
import * as Schema from "effect/Schema"
import * as Nonce from "../../../src/domain/encryption/Nonce.ts"
import { hex } from "../bytes/Decoding.ts"
import * as Samples from "./Samples.ts"

const { kek, raftKey, storageKey } = Samples
const [aad, plaintext] = [Buffer.from("aad"), Buffer.from("plaintext")]

/**
 * The parts are short, so the samples include equal parts and inputs that differ only in where a part ends.
 */
const part = Schema.Literals(["", "a", "b", "ab", "ba", "aab"])

describe("Nonce", () => {
  // Made with Python's `cryptography` (HKDF) and `hmac`, from SPEC §6: key 40…5f.
  it("is the golden bytes", () => {
    const nonce = Nonce.of(Nonce.keyOf(raftKey.material), aad, plaintext)
    expect(nonce).toEqual(hex("55bba6ec5e9d132d0046773e"))
    expect(raftKey.nonceOf(aad, plaintext)).toEqual(nonce)
  })

  it.prop(
    "is another one unless AAD and plaintext are both the same",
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

  it("is another one under each key, and under a key that is derived for another use", () => {
    const keys = [raftKey, storageKey, kek, storageKey.derived("a"), storageKey.derived("b")]
    const nonces = keys.map((key) => key.nonceOf(aad, plaintext).toString("hex"))
    expect(new Set(nonces).size).toBe(keys.length)
  })

  it("is made under a key that is not the one that seals", () => {
    expect(Nonce.keyOf(raftKey.material).equals(raftKey.material)).toBe(false)
  })
})
