/**
 * A signed introduction, or a signed answer to an introduction. The two nodes do not know each other's keys
 * yet, so TLS alone cannot authenticate these messages (SPEC §15).
 *
 * A signature is valid only for one connection, one direction and the sender's key. A man in the middle has a
 * separate connection to each node, and so cannot relay the signature. Proof: `JoinSecret.test.ts`.
 *
 * Shape (numbers in parentheses are sizes in bytes): `signature(96) ‖ said`.
 * The signature covers `"sealog/join" ‖ direction(1) ‖ binding(32) ‖ pin(32) ‖ said`.
 * - `said` is the encoded introduction or answer.
 * - `direction` is 1 for an introduction, and 2 for an answer.
 * - `binding` is keying material exported from the TLS connection.
 * - `pin` is the hash of the sender's public key.
 */
import { ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { Pin } from "../../Ids.ts"
import type { JoinKey } from "./JoinSecret.ts"
import * as Signature from "./Signature.ts"

export interface SignedMessage {
  readonly signature: Signature.Signature
  /** An encoded introduction or answer. */
  readonly said: Buffer
}

/** The values that are signed along with the message, so that the signature cannot be replayed elsewhere. */
export interface Place {
  readonly direction: "introduction" | "answer"
  /** Keying material exported from the TLS session. It ties the signature to this connection. */
  readonly binding: Buffer
  /** The SHA-256 of the sender's public key. */
  readonly pin: Pin
}

const label = "sealog/join"
export const bindingBytes = 32

const signedBytesOf = ({ binding, direction, pin }: Place, message: Uint8Array): Buffer =>
  ByteWriter.allocate(label.length + 1 + bindingBytes + 32 + message.length)
    .ascii(label)
    .u8(direction === "introduction" ? 1 : 2)
    .bytes(binding)
    .hex256(pin)
    .bytes(message)
    .done()

export const by = (key: JoinKey, place: Place, said: Buffer): SignedMessage => ({
  signature: Signature.make(key, signedBytesOf(place, said)),
  said
})

export const isGood = ({ said, signature }: SignedMessage, place: Place): boolean =>
  Signature.isOf(signature, signedBytesOf(place, said))

export const encode = ({ said, signature }: SignedMessage): Buffer =>
  Signature.write(ByteWriter.allocate(Signature.bytes + said.length), signature)
    .bytes(said)
    .done()

export function decode(bytes: Uint8Array): Decoded<SignedMessage> {
  const reader = new ByteReader("signed join message", bytes)
  const signature = Signature.read(reader)
  return reader.end({ signature, said: reader.rest() })
}
