/**
 * With a key proof, one end of a TLS connection shows that it also holds another key. A member proves its new
 * node key on the connections that its previous key opened, so that they outlive the change (SPEC §9).
 *
 * The signature covers `"sealog/next-key" ‖ binding(32)`. The binding is a secret of the TLS session, so a
 * proof is worthless on any other connection. Proof: `test/layers/replication/peer/KeyChange.test.ts`.
 */
import { ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { Pin } from "../../Ids.ts"
import type { PrivateKey } from "./NodeKey.ts"
import * as Signature from "./Signature.ts"

const label = Buffer.from("sealog/next-key", "latin1")

const signedBytesOf = (binding: Uint8Array): Buffer => Buffer.concat([label, binding])

/** Returns the body of a `keyProof` frame. */
export const encode = (privateKey: PrivateKey, binding: Uint8Array): Buffer =>
  Signature.write(
    ByteWriter.allocate(Signature.bytes),
    Signature.make(privateKey, signedBytesOf(binding))
  ).done()

export function decode(bytes: Uint8Array): Decoded<Signature.Signature> {
  const reader = new ByteReader("proof of a key", bytes)
  return reader.end(Signature.read(reader))
}

/** Whether the key with this pin signed the proof, for the connection with this binding. */
export const isOf = (proof: Signature.Signature, pin: Pin, binding: Uint8Array): boolean =>
  Signature.pinOf(proof) === pin && Signature.isOf(proof, signedBytesOf(binding))
