/**
 * With a voucher, one member confirms that a public key belongs to another member of the cluster. The
 * confirming member signs the voucher (SPEC §9).
 *
 * A node that was offline for a long time does not know the members that joined in the meantime. An impostor
 * could claim to be one of these newer members. So a newer member must present its vouchers, and the node
 * accepts them only if it knows one of their signers. A voucher is valid for only one key, member, data
 * directory and cluster. Proof: `Voucher.test.ts`.
 *
 * In these shapes, numbers in parentheses are sizes in bytes:
 * - The signature covers `"sealog/voucher" ‖ clusterId(16) ‖ memberId(8) ‖ incarnation(16) ‖ pin(32)`.
 * - A list of vouchers is `count(1)`, then that many signatures.
 */
import type { ByteReader } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { ClusterId, Incarnation, MemberId, Pin } from "../../Ids.ts"
import type { PrivateKey } from "./NodeKey.ts"
import * as Signature from "./Signature.ts"

/** The member that a voucher is for. */
export interface Subject {
  readonly clusterId: ClusterId
  readonly memberId: MemberId
  readonly incarnation: Incarnation
  readonly pin: Pin
}

const label = "sealog/voucher"

const signedBytesOf = ({ clusterId, incarnation, memberId, pin }: Subject): Buffer =>
  ByteWriter.allocate(label.length + 16 + 8 + 16 + 32)
    .ascii(label)
    .hex128(clusterId)
    .u64(memberId)
    .hex128(incarnation)
    .hex256(pin)
    .done()

export const of = (subject: Subject, signer: PrivateKey): Signature.Signature =>
  Signature.make(signer, signedBytesOf(subject))

export const isFor = (voucher: Signature.Signature, subject: Subject): boolean =>
  Signature.isOf(voucher, signedBytesOf(subject))

/**
 * A node keeps at most this many vouchers, the newest ones. A peer that knows none of their signers refuses
 * the node, until that peer has learned about the newer members from the Raft log.
 */
export const countMax = 16
export const allBytesMax = 1 + countMax * Signature.bytes

/** Adds the voucher, replacing any older one by the same signer. Returns the same list if nothing changes. */
export function withNewest(
  vouchers: ReadonlyArray<Signature.Signature>,
  voucher: Signature.Signature
): ReadonlyArray<Signature.Signature> {
  const previous = vouchers.find(({ by }) => by.equals(voucher.by))
  if (previous?.proof.equals(voucher.proof) === true) return vouchers
  return [...vouchers.filter((other) => other !== previous), voucher].slice(-countMax)
}

export const bytesOf = (vouchers: ReadonlyArray<Signature.Signature>): number =>
  1 + vouchers.length * Signature.bytes

export function writeAll(
  writer: ByteWriter,
  vouchers: ReadonlyArray<Signature.Signature>
): ByteWriter {
  writer.u8(vouchers.length)
  for (const voucher of vouchers) Signature.write(writer, voucher)
  return writer
}

export function readAll(reader: ByteReader): ReadonlyArray<Signature.Signature> {
  const vouchers: Array<Signature.Signature> = []
  const count = reader.count("u8", Signature.bytes)
  if (count > countMax) reader.refuse("outOfRange")
  while (vouchers.length < count && !reader.isRefused) vouchers.push(Signature.read(reader))
  return vouchers
}
