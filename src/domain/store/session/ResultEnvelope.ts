/**
 * The encrypted form of a write's result, which a session keeps in order to answer a retry (SPEC §5, §7). A
 * result can contain values, so results must be encrypted whenever values are encrypted.
 *
 * A result needs a different AAD from a value. A value's AAD includes the value's revision, but a result has
 * no revision. Instead, a result's AAD includes the log position, session id and sequence number of the
 * write. The result is sealed under a subkey, never under the storage DEK itself. The subkey is derived from
 * the storage DEK (HKDF-SHA-256), so there is no extra key to store or rotate.
 *
 * The sealed result is an {@link Envelope} with flag 0. Its AAD has these fields, with sizes in bytes:
 * `"Q" ‖ version ‖ flag ‖ keyId(4) ‖ clusterId(16) ‖ groupId(2) ‖ index(8) ‖ position(4) ‖ sessionId(16) ‖
 * sequence(8)`.
 * Proof: `ResultEnvelope.test.ts`.
 */
import * as Result from "effect/Result"
import type { DataKey } from "../../encryption/DataKey.ts"
import * as Envelope from "../../encryption/Envelope.ts"
import { EnvelopeRefused } from "../../encryption/Errors.ts"
import type { GroupId } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import type { SessionSequence } from "../../replication/log/Request.ts"
import type { Place } from "./SessionRecord.ts"

/**
 * The write that a result belongs to. These fields form the AAD, so the result cannot be moved to another
 * write.
 */
export interface Binding extends Place, SessionSequence {
  readonly groupId: GroupId
}

/** The label for deriving the subkey. */
const use = "sealog/session-result"

/** Encrypts a result under a subkey of `key`, which must be a storage DEK. */
export function seal(key: DataKey, binding: Binding, result: Uint8Array): Buffer {
  invariant(key.purpose === "storage", "a result's subkey is derived from a storage DEK")
  const subkey = subkeyOf(key)
  const envelope = Buffer.allocUnsafe(result.length + Envelope.overheadBytes)
  Envelope.sealInto(envelope, 0, { key: subkey, aad: aadOf(subkey, binding) }, result)
  return envelope
}

/** Decrypts a result. Fails unless it was sealed for exactly this write and this position in the log. */
export function open(
  keys: Envelope.KeyLookup,
  binding: Binding,
  envelope: Uint8Array
): Result.Result<Buffer, EnvelopeRefused> {
  const aad = (key: DataKey) => aadOf(key, binding)
  return Result.mapError(
    Envelope.open({ purpose: "storage", keys, use: subkeyOf, aadOf: aad }, envelope),
    (reason) =>
      new EnvelopeRefused({ envelope: "storage", keyId: Envelope.keyIdOf(envelope), reason })
  )
}

const subkeyOf = (key: DataKey): DataKey => key.derived(use)

const aadOf = (key: DataKey, { groupId, index, position, sequence, sessionId }: Binding): Buffer =>
  Envelope.beginAad("Q", { key, groupId }, 36)
    .u64(index)
    .u32(position)
    .hex128(sessionId)
    .u64(sequence)
    .done()
