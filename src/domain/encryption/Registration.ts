/**
 * The data of a `registration` entry. A writer is a node that encrypts log entries. Before using a raft data
 * key, a writer announces its restart counter (epoch) for that key (SPEC §6).
 *
 * Entries of this kind are always plaintext and hold no user data. A node can also register another node, by
 * proposing an entry with epoch 0. That entry only allocates a writer id for the other node.
 *
 * Shape (numbers in parentheses are sizes in bytes): `version 0x01 ‖ keyId(4) ‖ nodeNameLength(1) ‖ nodeName
 * ‖ incarnation(16) ‖ epoch(2) ‖ openingId(16)`. Proof: `Registration.test.ts`.
 */
import * as Result from "effect/Result"
import { ByteReader, type Decoded } from "../base/bytes/ByteReader.ts"
import { ByteWriter } from "../base/bytes/ByteWriter.ts"
import type { KeyId, LocalEpoch, OpeningId } from "../Ids.ts"
import { invariant } from "../Invariant.ts"
import * as Limits from "../Limits.ts"
import * as WriterIdentity from "./WriterIdentity.ts"

/** A node's announcement of the restart counter (epoch) with which it will encrypt log entries. */
export interface Registration extends WriterIdentity.WriterIdentity {
  /** The id of the raft data key, never 0. */
  readonly keyId: KeyId
  /**
   * The registered node's restart counter for the data key `keyId`. The value is 0 if another node proposed
   * the entry, only to get a writer id for the registered node.
   */
  readonly epoch: LocalEpoch
  /** The random id that the proposing node generated when it last started. */
  readonly openingId: OpeningId
}

const version = 0x01

/** Encodes a registration, which takes at most 104 bytes. */
export function encode(registration: Registration): Buffer {
  const { epoch, keyId, openingId } = registration
  invariant(keyId !== 0, "a registration names a raft data key")
  invariant(epoch <= Limits.localEpochMax, "an epoch fits in 2 bytes and is never truncated")
  const writer = ByteWriter.allocate(23 + WriterIdentity.bytesOf(registration))
  WriterIdentity.write(writer.u8(version).u32(keyId), registration)
  return writer.u16(epoch).hex128(openingId).done()
}

/** Decodes the data of a `registration` entry. Fails with `Malformed`. */
export function decode(data: Uint8Array): Decoded<Registration> {
  const reader = new ByteReader("registration", data)
  reader.version(version)
  const keyId = reader.within("u32", 1, 0xffffffff) as KeyId
  const { incarnation, nodeName } = WriterIdentity.read(reader)
  const epoch = reader.u16() as LocalEpoch
  const openingId = reader.hex128() as OpeningId
  return reader.end({ keyId, nodeName, incarnation, epoch, openingId })
}

/**
 * Returns true if the node with this `openingId` proposed the entry to register itself. Returns false if the
 * entry registers another node (epoch 0).
 */
export const isOf = (
  data: Uint8Array,
  { openingId }: { readonly openingId: OpeningId }
): boolean => {
  const registration = decode(data)
  if (Result.isFailure(registration)) return false
  const { epoch, openingId: authorId } = registration.success
  return authorId === openingId && epoch !== 0
}
