/**
 * Computes the encryption state from a prefix of the log alone (SPEC §19): which keys exist, which Raft DEK
 * is active, and the index of the effective marker.
 *
 * This model is independent of `SidecarState`, so a bug there shows up as a log that is sealed differently
 * from what the model predicts. Proof: `PrefixEncryption.test.ts`.
 */
import * as Result from "effect/Result"
import * as Command from "../../src/domain/encryption/Command.ts"
import {
  type DataKey,
  type DataKeyIdentity,
  KeyEncryptionKey,
  keyBytes
} from "../../src/domain/encryption/DataKey.ts"
import * as SlottedDek from "../../src/domain/encryption/SlottedDek.ts"
import type { ClusterId, KeyId } from "../../src/domain/Ids.ts"
import * as Limits from "../../src/domain/Limits.ts"

export interface PrefixEncryption {
  readonly known: ReadonlySet<number>
  /** Keys for decrypting entries, including retired keys. */
  readonly raftKeys: ReadonlyMap<number, DataKey>
  readonly active: { readonly storage: number; readonly raft: number }
  readonly isStorageSealed: boolean
  /** The index of the first marker that names the Raft DEK active at that index; 0 if there is none. */
  readonly cutoverIndex: number
  /** The index of the last entry that rewrapped all keys; 0 if there is none. */
  readonly rewrappedIndex: number
}

export const initial: PrefixEncryption = {
  known: new Set(),
  raftKeys: new Map(),
  active: { storage: 0, raft: 0 },
  isStorageSealed: false,
  cutoverIndex: 0,
  rewrappedIndex: 0
}

/** A cluster and its KEKs. Each data key can be unwrapped with one of the KEKs. */
export interface Cluster {
  readonly keks: ReadonlyArray<KeyEncryptionKey>
  readonly clusterId: ClusterId
}

export const kekOf = (value: number): KeyEncryptionKey => {
  const bytes = Buffer.allocUnsafeSlow(keyBytes)
  bytes.fill(value)
  return new KeyEncryptionKey(bytes)
}

/** Unwraps a data key. Throws if none of the KEKs fits. */
export const unwrapped = (
  keks: ReadonlyArray<KeyEncryptionKey>,
  identity: DataKeyIdentity,
  wrapped: Uint8Array
): DataKey => {
  const results = keks.map((kek) => SlottedDek.unwrap({ kek, identity }, wrapped))
  return Result.getOrThrow(results.find(Result.isSuccess) ?? results[0]!)
}

/** Returns the state after one more plaintext payload, or `before` itself if the payload changes nothing. */
export function after(
  before: PrefixEncryption,
  { index, payload }: { readonly index: number; readonly payload: Uint8Array },
  cluster: Cluster
): PrefixEncryption {
  const { bootstrap, keyLifecycle } = Command.opcodes
  if (payload[0] !== bootstrap && payload[0] !== keyLifecycle) return before
  const decoded = Command.decode(payload)
  return Result.isSuccess(decoded) ? applyCommand(before, decoded.success, index, cluster) : before
}

function applyCommand(
  before: PrefixEncryption,
  command: Command.Command,
  index: number,
  cluster: Cluster
): PrefixEncryption {
  const { active, cutoverIndex, isStorageSealed, known, rewrappedIndex } = before
  const isBootstrapped = active.raft !== 0
  switch (command._tag) {
    case "Bootstrap": {
      const { raft, storage } = command
      if (known.size > 0 || raft.keyId === storage.keyId) return before
      const first = addKey(before, "storage", storage, cluster)
      return addKey(first, "raft", raft, cluster)
    }
    case "Rotate":
      if (!isBootstrapped || known.has(command.keyId)) return before
      if (command.replaces !== active[command.purpose]) return before
      if ((command.since ?? 0) !== rewrappedIndex) return before
      return known.size >= Limits.dataKeysMax
        ? before
        : addKey(before, command.purpose, command, cluster)
    case "Retire": {
      const isActive = command.keyId === active.raft || command.keyId === active.storage
      const remaining = [...known].filter((id) => id !== command.keyId)
      return isActive ? before : { ...before, known: new Set(remaining) }
    }
    case "Rewrap": {
      const keyIds = new Set<number>(command.keys.map(({ keyId }) => keyId))
      const coversAllKeys = keyIds.size === known.size && [...known].every((id) => keyIds.has(id))
      const isInTime = (command.since ?? 0) === rewrappedIndex
      return coversAllKeys && isInTime ? { ...before, rewrappedIndex: index } : before
    }
    case "EnableStorageEnvelope":
      return isBootstrapped && command.storageKeyId === active.storage
        ? { ...before, isStorageSealed: true }
        : before
    case "EnableRaftEnvelope": {
      const isEffective = isStorageSealed && cutoverIndex === 0 && command.raftKeyId === active.raft
      return isEffective ? { ...before, cutoverIndex: index } : before
    }
  }
}

function addKey(
  before: PrefixEncryption,
  purpose: "storage" | "raft",
  { keyId, wrapped }: { readonly keyId: KeyId; readonly wrapped: Uint8Array },
  { clusterId, keks }: Cluster
): PrefixEncryption {
  const known = new Set(before.known).add(keyId)
  const active = { ...before.active, [purpose]: keyId }
  if (purpose === "storage") return { ...before, known, active }
  const identity = { id: keyId, purpose, clusterId }
  const key = unwrapped(keks, identity, wrapped)
  return { ...before, known, active, raftKeys: new Map(before.raftKeys).set(keyId, key) }
}
