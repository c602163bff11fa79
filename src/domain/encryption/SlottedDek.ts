/**
 * A data key that any of several KEKs can decrypt. Each KEK has a slot, which holds the public half of a key
 * pair derived from that KEK. Wrapping the data key needs only these public keys (SPEC §4).
 *
 * For each slot, the data key is wrapped as a {@link WrappedDek}. The wrapping key comes from an X25519
 * agreement between the slot's key pair and a second pair, called the *sender's* pair. The sender's pair is
 * derived from the data key and the slots' public keys, so a change to either gives a new pair. The sender's
 * public key is stored in the header.
 *
 * Nothing is random: the same inputs always give the same bytes. Only the KEKs of the listed slots can open
 * the data key.
 * Proof: `SlottedDek.test.ts`.
 *
 * Shape (numbers in parentheses are sizes in bytes):
 * - the header: `version 0x02 ‖ flags(1) ‖ publicKey(32) ‖ slotCount(1)`. The flags are 1 if the data key is
 *   exposed (see `Slotted.isExposed`), and 0 otherwise.
 * - each slot: `kind(1) ‖ length(1) ‖ name ‖ publicKey(32) ‖ wrapped(61)`
 *
 * The wrapping key of a slot is HKDF-SHA-256 of the shared secret, with both public keys as the salt and the
 * info `sealog/slot`.
 */
import { hkdfSync } from "node:crypto"
import * as Result from "effect/Result"
import { ByteReader, type Decoded } from "../base/bytes/ByteReader.ts"
import { ByteWriter } from "../base/bytes/ByteWriter.ts"
import { invariant } from "../Invariant.ts"
import { type DataKey, type DataKeyIdentity, KeyEncryptionKey, keyBytes } from "./DataKey.ts"
import { EnvelopeRefused } from "./Errors.ts"
import * as KeySlot from "./KeySlot.ts"
import * as WrappedDek from "./WrappedDek.ts"

/** The part of a wrapped data key that is readable without a KEK. */
export interface Slotted {
  /** The data key, wrapped once for each KEK. */
  readonly slots: ReadonlyArray<KeySlot.KeySlot>
  /**
   * True if the data key was once wrapped for a KEK that has since been removed. Anyone with that KEK and an
   * old copy of the cluster's data can recover the data key.
   */
  readonly isExposed: boolean
}

interface Opened extends Slotted {
  readonly publicKey: string
  /** The wrapped key for each slot, in the order of `slots`. */
  readonly wrapped: ReadonlyArray<Buffer>
}

const version = 0x02
const headBytes = 1 + 1 + 32 + 1
const slotBytes = (name: string): number => 2 + name.length + 32 + WrappedDek.bytes
const use = "sealog/slot"

export function seal({ isExposed, slots }: Slotted, dek: DataKey): Buffer {
  invariant(
    slots.length > 0 && slots.length <= KeySlot.countMax,
    "the slot count is within its limits"
  )
  const pair = pairOf(dek, slots)
  const publicKey = KeySlot.publicKeyOf(pair)
  const size = slots.reduce((sum, { name }) => sum + slotBytes(name), headBytes)
  const writer = ByteWriter.allocate(size)
    .u8(version)
    .u8(isExposed ? 1 : 0)
    .hex256(publicKey)
    .u8(slots.length)
  for (const slot of slots) {
    invariant(KeySlot.isSlotName(slot.name), "a slot has a valid name")
    const kek = kekOf(KeySlot.agreed(pair, slot.publicKey), publicKey, slot.publicKey)
    writer.u8(KeySlot.kinds.indexOf(slot.kind)).u8(slot.name.length).ascii(slot.name)
    writer.hex256(slot.publicKey).bytes(WrappedDek.wrap(kek, dek))
  }
  return writer.done()
}

/** Returns the slots of a wrapped data key, or `undefined` if the key has no slots or is malformed. */
export const read = (wrapped: Uint8Array): Slotted | undefined =>
  wrapped[0] === version ? Result.getOrUndefined(decode(wrapped)) : undefined

/** Returns the slots whose KEKs open a wrapped data key. A key without slots opens with the first KEK. */
export const labelsOf = (wrapped: Uint8Array): ReadonlyArray<KeySlot.Label> =>
  wrapped[0] === version
    ? (read(wrapped)?.slots ?? []).map(({ kind, name }) => ({ name, kind }))
    : [{ name: KeySlot.firstName, kind: "node" }]

/** Decrypts a data key with the KEK. Accepts both formats: with slots, and wrapped directly under one KEK. */
export function unwrap(
  opening: { readonly kek: KeyEncryptionKey; readonly identity: DataKeyIdentity },
  wrapped: Uint8Array
): Result.Result<DataKey, EnvelopeRefused> {
  if (wrapped[0] !== version) return WrappedDek.unwrap(opening, wrapped)
  const { identity, kek } = opening
  const refuse = (reason: EnvelopeRefused["reason"]) =>
    Result.fail(new EnvelopeRefused({ envelope: "wrappedDek", keyId: identity.id, reason }))
  const decoded = decode(wrapped)
  if (Result.isFailure(decoded)) return refuse("truncated")
  const { publicKey, slots, wrapped: wrappedKeys } = decoded.success
  const at = slots.findIndex((slot) => slot.publicKey === kek.slotKey)
  if (at < 0) return refuse("unknownKeyId")
  const secret = Result.try(() => kek.agreed(publicKey))
  if (Result.isFailure(secret)) return refuse("tagMismatch")
  const slotKek = kekOf(secret.success, publicKey, kek.slotKey)
  return WrappedDek.unwrap({ kek: slotKek, identity }, wrappedKeys[at]!)
}

export function decode(wrapped: Uint8Array): Decoded<Opened> {
  const reader = new ByteReader("slotted DEK", wrapped)
  if (reader.u8() !== version) reader.refuse("unknownVersion")
  const isExposed = reader.choice(0, 1, "unknownFlag") === 1
  const publicKey = reader.hex256()
  const count = reader.within("u8", 1, KeySlot.countMax)
  const slots: Array<KeySlot.KeySlot> = []
  const wrappedKeys: Array<Buffer> = []
  for (let at = 0; at < count && !reader.isRefused; at++) {
    const kind = KeySlot.kinds[reader.choice(0, KeySlot.kinds.length - 1, "unknownTag")]!
    const storedName = reader.block("u8", 0, 0xff).toString("latin1")
    const slotKey = reader.hex256()
    // Up to 1.11.0, a program could store any name. That must not lock every KEK out.
    const name = KeySlot.isSlotName(storedName) ? storedName : `slot-${slotKey.slice(0, 8)}`
    slots.push({ name, kind, publicKey: slotKey })
    wrappedKeys.push(reader.bytes(WrappedDek.bytes))
  }
  return reader.end({ publicKey, slots, isExposed, wrapped: wrappedKeys })
}

/**
 * Derives the sender's X25519 private key from the data key and the slots. The matching public key goes in
 * the header.
 */
const pairOf = (dek: DataKey, slots: ReadonlyArray<KeySlot.KeySlot>) => {
  const salt = Buffer.from(slots.map(({ publicKey }) => publicKey).join(""), "hex")
  return KeySlot.privateKeyOf(new Uint8Array(hkdfSync("sha256", dek.material, salt, use, keyBytes)))
}

const kekOf = (secret: Buffer, ...publicKeys: ReadonlyArray<string>): KeyEncryptionKey => {
  const salt = Buffer.from(publicKeys.join(""), "hex")
  const key = new KeyEncryptionKey(new Uint8Array(hkdfSync("sha256", secret, salt, use, keyBytes)))
  secret.fill(0)
  return key
}
