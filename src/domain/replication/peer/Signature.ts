/**
 * A signature together with the public key that made it (SPEC §9).
 *
 * A signature alone proves nothing. The verifier must know the signed message and decide whether to trust the
 * key. Every kind of signed message begins with its own label, so a signature made for one purpose is never
 * valid for another. Proof: `Voucher.test.ts`, `JoinSecret.test.ts`.
 *
 * The encoding is the 32-byte Ed25519 public key, followed by the 64-byte signature.
 */
import { sign, verify } from "node:crypto"
import type { ByteReader } from "../../base/bytes/ByteReader.ts"
import type { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { Pin } from "../../Ids.ts"
import * as NodeKey from "./NodeKey.ts"

export interface Signature {
  /** The public key. */
  readonly by: Buffer
  readonly proof: Buffer
}

const keyBytes = 32
const proofBytes = 64
export const bytes = keyBytes + proofBytes

export const make = (privateKey: NodeKey.PrivateKey, message: Uint8Array): Signature => ({
  by: NodeKey.publicOf(privateKey),
  proof: sign(null, message, privateKey)
})

/** Whether the enclosed public key signed the message. */
export const isOf = ({ by, proof }: Signature, message: Uint8Array): boolean =>
  verify(null, message, NodeKey.publicKeyOf(by), proof)

/** Returns the pin of the enclosed public key. */
export const pinOf = ({ by }: Signature): Pin => NodeKey.pinOfBytes(by)

export const write = (writer: ByteWriter, { by, proof }: Signature): ByteWriter =>
  writer.bytes(by).bytes(proof)

/** Reads a signature. The bytes are copied, because the reader's buffer may be reused. */
export const read = (reader: ByteReader): Signature => ({
  by: Buffer.from(reader.bytes(keyBytes)),
  proof: Buffer.from(reader.bytes(proofBytes))
})
