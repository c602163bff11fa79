/** Encodes single values for tests. The product writes them into buffers that it already has. */

import * as RaftEnvelope from "../../src/domain/encryption/RaftEnvelope.ts"
import * as StorageEnvelope from "../../src/domain/encryption/StorageEnvelope.ts"
import * as KvFrame from "../../src/domain/server/api/KvFrame.ts"
import * as KvResult from "../../src/domain/store/kv/Result.ts"
import type { StoredValue } from "../../src/domain/store/machine/ValueStore.ts"

/** Seals `body` into a new buffer, which is 34 bytes longer. */
export function sealEntry(options: RaftEnvelope.SealOptions, body: Uint8Array): Buffer {
  const sealed = Buffer.allocUnsafe(body.length + RaftEnvelope.overheadBytes)
  RaftEnvelope.sealInto(sealed, 0, options, body)
  return sealed
}

/** Seals `value` into a new buffer, which is 34 bytes longer. */
export function sealValue(options: StorageEnvelope.SealOptions, value: Uint8Array): Buffer {
  const sealed = Buffer.allocUnsafe(value.length + StorageEnvelope.overheadBytes)
  StorageEnvelope.sealInto(sealed, 0, options, value)
  return sealed
}

/** Encodes the result of a get, with the key's lifetime if that is known. */
export function encodeFound(found: StoredValue | undefined): Uint8Array {
  if (found === undefined) return KvResult.encode({ _tag: "NotFound" })
  const result = KvResult.encode({ _tag: "Found", found })
  const { expiresAt, lease } = found
  return lease === undefined
    ? result
    : KvFrame.withLifetime(result, { expiresAt, lease: lease ?? undefined })
}
