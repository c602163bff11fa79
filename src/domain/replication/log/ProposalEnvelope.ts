/**
 * The header at the start of a normal entry's data (SPEC §7). It holds the proposal id, which identifies the
 * caller that waits for the entry's result.
 *
 * A node must be able to read the proposal id without decrypting the entry, so only the **body** is sealed.
 * Sealing the whole entry would hide the id, and every write would time out.
 * Proof: `ProposalEnvelope.test.ts`.
 *
 * Shape: `0x01 ‖ proposalId ‖ body`, where the id takes 8 bytes. The body is a plaintext payload or an
 * encrypted one (a raft envelope). The only way to tell them apart is to compare the entry's index with the
 * cutover index (SPEC §11).
 */
import { asBuffer, ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { ProposalId } from "../../Ids.ts"

/**
 * A proposal id and its body. The body is encrypted if the entry's index is above the cutover index, and is a
 * plaintext payload otherwise.
 */
export interface ProposalEnvelope {
  readonly proposalId: ProposalId
  readonly body: Uint8Array
}

/** Bytes before the body. */
export const headerBytes = 9

const version = 0x01

/** Encodes an envelope. The result is 9 bytes longer than the body. */
export const encode = ({ proposalId, body }: ProposalEnvelope): Buffer =>
  ByteWriter.allocate(headerBytes + body.length)
    .u8(version)
    .u64BigInt(proposalId)
    .bytes(body)
    .done()

/**
 * Allocates an envelope and writes its header. The caller must fill the `bodyBytes` uninitialized bytes that
 * start at {@link headerBytes}. Encrypting directly into that space saves a second allocation.
 */
export function allocate(proposalId: ProposalId, bodyBytes: number): Buffer {
  const envelope = Buffer.allocUnsafe(headerBytes + bodyBytes)
  ByteWriter.within(envelope, 0, headerBytes).u8(version).u64BigInt(proposalId).done()
  return envelope
}

/** Decodes an envelope. The returned `body` shares memory with `data`. */
export function decode(data: Uint8Array): Decoded<ProposalEnvelope> {
  const reader = new ByteReader("proposal envelope", data)
  reader.version(version)
  const proposalId = reader.u64BigInt()
  return reader.end({ proposalId, body: reader.rest() })
}

/** Reads only the proposal id. Returns `undefined` if `data` is not an envelope. */
export const proposalIdOf = (data: Uint8Array): ProposalId | undefined =>
  isEnvelope(data) ? asBuffer(data).readBigUInt64BE(1) : undefined

/** Returns the body as a view of `data`, or `undefined` if `data` is not an envelope. */
export const bodyOf = (data: Uint8Array): Uint8Array | undefined =>
  isEnvelope(data) ? data.subarray(headerBytes) : undefined

const isEnvelope = (data: Uint8Array): boolean => data.length >= headerBytes && data[0] === version
