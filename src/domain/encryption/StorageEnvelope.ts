/**
 * The sealed form of a value in the state store (SPEC §5).
 *
 * The envelope binds the value to its revision, and to the key under which it is stored. Decryption fails if
 * the envelope is copied to another key of the store, or is presented with a different revision. A value is
 * sealed **when its log entry is applied**, because only then is the revision known. Every replica produces
 * the same bytes.
 *
 * Shape: an {@link Envelope}. Its flag must be 0, or decryption fails with `badFlag`. Bit 0 of the flag is
 * reserved for compression.
 *
 * The AAD is `"S" ‖ version ‖ flag ‖ keyId(4) ‖ clusterId(16) ‖ groupId(2) ‖ revision(8) ‖ storeKey`. The
 * numbers in parentheses are sizes in bytes. The total is 33 bytes plus the length of `storeKey`.
 * Proof: `StorageEnvelope.test.ts`.
 */
import * as Result from "effect/Result"
import type { GroupId, Revision } from "../Ids.ts"
import { invariant } from "../Invariant.ts"
import type { DataKey } from "./DataKey.ts"
import * as Envelope from "./Envelope.ts"
import { EnvelopeRefused } from "./Errors.ts"

/** The bytes that sealing adds. */
export const overheadBytes = Envelope.overheadBytes

/** The location of a value, to which its envelope is bound. */
export interface Place {
  readonly groupId: GroupId
  /** The revision of the request that wrote the value. */
  readonly revision: Revision
  /** The key under which the value is stored. */
  readonly storeKey: Uint8Array
}

export interface SealOptions extends Place {
  /** A data key of purpose `storage`. */
  readonly key: DataKey
}

/** Seals `value` into `out` at offset `from`. Use it with `Value.allocate` to avoid a second buffer. */
export function sealInto(out: Buffer, from: number, options: SealOptions, value: Uint8Array): void {
  const { key } = options
  invariant(key.purpose === "storage", "a value is sealed under a storage data key")
  Envelope.sealInto(out, from, { key, aad: aadOf(key, options) }, value)
}

export interface OpenOptions extends Place {
  readonly keys: Envelope.KeyLookup
}

/** Returns the value if `sealed` was sealed for this location under a storage data key in `keys`. */
export function open(
  options: OpenOptions,
  sealed: Uint8Array
): Result.Result<Buffer, EnvelopeRefused> {
  const aad = (key: DataKey) => aadOf(key, options)
  return Result.mapError(
    Envelope.open({ purpose: "storage", keys: options.keys, aadOf: aad }, sealed),
    (reason) =>
      new EnvelopeRefused({ envelope: "storage", keyId: Envelope.keyIdOf(sealed), reason })
  )
}

const aadOf = (key: DataKey, { groupId, revision, storeKey }: Place): Buffer =>
  Envelope.beginAad("S", { key, groupId }, 8 + storeKey.length)
    .u64(revision)
    .bytes(storeKey)
    .done()
