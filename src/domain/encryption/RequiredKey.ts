/**
 * Looks up a data key that a node cannot go on without. A program can replace the keystore, so a missing key
 * is a failure and not a bug. Proof: `test/layers/node/SwappedParts.test.ts`.
 */
import type { GroupId, KeyId } from "../Ids.ts"
import type { DataKey } from "./DataKey.ts"
import type { KeyLookup } from "./Envelope.ts"
import { EncryptionApplyFailed } from "./Errors.ts"

/** The index and the term are absent if the node needs the key for something other than applying an entry. */
interface Place {
  readonly groupId: GroupId
  readonly index?: number
  readonly term?: number
}

export const missing = (
  missingKeyId: number,
  { groupId, index = 0, term = 0 }: Place
): EncryptionApplyFailed => {
  const reason = `the keystore does not return data key ${missingKeyId}`
  return new EncryptionApplyFailed({ groupId, index, term, reason, missingKeyId })
}

/** Throws `EncryptionApplyFailed` if the keystore lacks the key. */
export function get(keys: KeyLookup, keyId: KeyId, groupId: GroupId): DataKey {
  const key = keys(keyId)
  if (key === undefined) throw missing(keyId, { groupId })
  return key
}
