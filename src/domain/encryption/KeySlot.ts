/**
 * The key slots of a cluster. Each KEK that can decrypt the data keys has one slot. The slot holds the public
 * half of a key pair derived from that KEK (SPEC §4).
 *
 * These public keys are enough to wrap a data key for every slot. So a node needs only its own KEK. The other
 * KEKs can stay elsewhere: for example, a recovery key can stay in a safe. Proof: `SlottedDek.test.ts`.
 */
import { createPrivateKey, createPublicKey, diffieHellman, type KeyObject } from "node:crypto"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"

/** The name that the operator chose for a slot. */
export const SlotName = Schema.String.check(
  Schema.isPattern(/^[A-Za-z0-9_.-]{1,24}$/, {
    message: "Expected 1 to 24 characters of A-Z a-z 0-9 _ . -"
  })
)

export const isSlotName: (text: unknown) => boolean = Schema.is(SlotName)

/** The public key of a slot, as 64 hexadecimal digits. */
export const SlotKey = Schema.String.check(Schema.isPattern(/^[0-9a-f]{64}$/))

/**
 * The kinds of KEK. A node needs a `node` KEK to start. A `recovery` KEK is kept offline, and keeps its slot
 * when the node KEKs are replaced.
 */
export const kinds = ["node", "recovery"] as const

/**
 * A cluster's record of one KEK: a name, a kind and the public key `KeyEncryptionKey.slotKey`. The cluster
 * stores nothing else about the KEK. A node starts with a KEK of the kind `node`. A KEK of the kind
 * `recovery` is kept offline.
 */
export const KeySlot = Schema.Struct({
  /** 1 to 24 characters of `A-Z a-z 0-9 _ . -`. */
  name: SlotName,
  /** A `recovery` slot stays when the KEKs of the nodes are replaced. */
  kind: Schema.Literals(kinds),
  /** The `slotKey` of the `KeyEncryptionKey`, as 64 hex digits. */
  publicKey: SlotKey
})
export type KeySlot = typeof KeySlot.Type

/** The maximum number of slots. The disk encryption format LUKS 1 has the same limit. */
export const countMax = 8

/**
 * The slot name of a cluster's first KEK. A new cluster does not store a slot for this KEK. Instead, it
 * behaves as if a slot with this name existed.
 */
export const firstName = "kek"

/** A slot as messages name it. */
export type Label = Pick<KeySlot, "kind" | "name">

export const textOf = (slots: ReadonlyArray<Label>): string =>
  slots.map(({ kind, name }) => (kind === "node" ? name : `${name} (recovery key)`)).join(", ")

/**
 * The DER prefix of a private key:
 * `SEQUENCE { version 0, AlgorithmIdentifier X25519, OCTET STRING { OCTET STRING seed } }`.
 */
const privateHead = Buffer.from("302e020100300506032b656e04220420", "hex")
/** The DER prefix of a public key: `SEQUENCE { AlgorithmIdentifier X25519, BIT STRING key }`. */
const publicHead = Buffer.from("302a300506032b656e032100", "hex")

/** Builds an X25519 private key from a secret 32-byte seed, and zeroes the seed. */
export const privateKeyOf = (seed: Uint8Array): KeyObject => {
  const key = Buffer.concat([privateHead, seed])
  seed.fill(0)
  try {
    return createPrivateKey({ key, format: "der", type: "pkcs8" })
  } finally {
    key.fill(0)
  }
}

export const publicKeyOf = (privateKey: KeyObject): string =>
  createPublicKey(privateKey)
    .export({ format: "der", type: "spki" })
    .subarray(publicHead.length)
    .toString("hex")

/** Returns the X25519 secret that both parties can compute. Throws if `publicKey` is not a valid key. */
export const agreed = (privateKey: KeyObject, publicKey: string): Buffer => {
  const key = Buffer.concat([publicHead, Buffer.from(publicKey, "hex")])
  return diffieHellman({
    privateKey,
    publicKey: createPublicKey({ key, format: "der", type: "spki" })
  })
}

/** Returns false for an invalid public key, and for a weak key whose shared secret anyone could compute. */
export const isUsable = (publicKey: string): boolean =>
  Result.isSuccess(Result.try(() => agreed(probe, publicKey)))

const probe = privateKeyOf(new Uint8Array(32).fill(1))
