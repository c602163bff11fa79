/**
 * The unwrapped data keys of this node, held only in memory (SPEC §1, §4).
 *
 * Keys are looked up synchronously for each entry and each value. The keystore is filled at start-up and
 * whenever a log entry adds a data key. The unwrapped keys are never persisted or printed.
 *
 * Proof: `test/layers/encryption/keys/Keystore.test.ts`, `test/examples/OwnParts.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type {
  CapabilityAnswer,
  KeyProof
} from "../../domain/encryption/capability/CapabilityAnswer.ts"
import type { AskedKey } from "../../domain/encryption/capability/Challenge.ts"
import type { Subject } from "../../domain/encryption/capability/Proof.ts"
import type { DataKey, KeyPurpose } from "../../domain/encryption/DataKey.ts"
import type { KekMismatch, KekUnavailable } from "../../domain/encryption/Errors.ts"
import type { KeySlot } from "../../domain/encryption/KeySlot.ts"
import type { WrappedKey } from "../../domain/encryption/SidecarState.ts"
import type { Slotted } from "../../domain/encryption/SlottedDek.ts"
import type { ClusterId, KeyId } from "../../domain/Ids.ts"

/** A data key generated on the leader, ready to be proposed. */
export interface NewKey {
  /** The id of the new key. The id is never 0, and is unique in the cluster. */
  readonly keyId: KeyId
  /** The key in wrapped form, 1 to 1,024 bytes. Only these bytes are replicated and stored. */
  readonly wrapped: Uint8Array
}

/** A key that is generated to encrypt a single file, such as a backup. The keystore does not keep it. */
export interface FileKey {
  /** The unwrapped key that encrypts the file. */
  readonly key: DataKey
  /** The same key in wrapped form, which is stored in the file. */
  readonly wrapped: Uint8Array
}

/**
 * The operations that let several KEKs decrypt the same data keys (SPEC §4). Each KEK has a slot. The slot
 * holds the KEK's name, and a public key that is derived from the KEK. The data keys are wrapped (encrypted)
 * for the public key in each slot. The methods never contact the KEK source.
 */
export interface KeystoreSlots {
  /** Returns the slots whose KEKs can decrypt this wrapped key. */
  readonly of: (wrapped: Uint8Array) => Slotted
  /**
   * Returns the slot in `wrapped` that belongs to this node's KEK. If the node has loaded several matching
   * KEKs, returns the slot of the KEK that was loaded last.
   */
  readonly own: (wrapped: Uint8Array) => KeySlot | undefined
  /**
   * Wraps these data keys for exactly the KEKs in `slots`. The keystore must already hold all of the keys.
   * A key is marked as exposed if it loses a slot, or if `options.isExposed` is true.
   */
  readonly wrap: (
    keys: ReadonlyArray<WrappedKey>,
    slots: ReadonlyArray<KeySlot>,
    options?: {
      /** Marks every key as exposed, as after the removal of a compromised member. */
      readonly isExposed: boolean
    }
  ) => ReadonlyArray<NewKey>
  /**
   * Generates a throwaway data key, wrapped for the KEKs in `slots`. By unwrapping this key, a node proves
   * that it has one of those KEKs.
   */
  readonly probe: (
    clusterId: ClusterId,
    taken: ReadonlySet<KeyId>,
    slots: ReadonlyArray<KeySlot>
  ) => AskedKey
}

/**
 * Holds the unwrapped data keys of one node, in memory only (SPEC §4).
 *
 * **Rules for a custom keystore**
 * 1. `get` is synchronous. Once `unwrap` has added a key, `get` must return that key with its original id,
 *    purpose and cluster. Decryption checks all three. If `get` loses a key, the node halts at the next entry
 *    or value that is sealed under that key.
 * 2. A key is stored only in wrapped form, which has 1 to 1,024 bytes. Every node of the cluster must be able
 *    to unwrap the key at every start, for as long as any data is encrypted with it.
 * 3. `unwrap` keeps all the keys or none of them.
 * 4. `draw` uses 32 fresh random bytes for each key, and an id that is not 0.
 * 5. `prove` returns a proof for a key only if this node can use the key. The leader relies on these proofs
 *    before each encryption step, because a node without the key would halt.
 * 6. `drawFileKey` must wrap its key as `KeystoreLive` does, or `sealog snapshot` cannot open the file.
 */
export class Keystore extends Context.Service<
  Keystore,
  {
    /** Whether the node has loaded a KEK, and can therefore unwrap data keys. */
    readonly hasKek: boolean
    /**
     * The state of the node's KEK. `ready` means that the node has a KEK. `off` means that it has no KEK
     * source. `withoutKek` means that its KEK source returned no KEK.
     */
    readonly encryption: CapabilityAnswer["encryption"]
    /**
     * Returns a key that `unwrap` has added, or `undefined`. The node calls `get` for every sealed log entry
     * and every sealed value.
     */
    readonly get: (keyId: KeyId) => DataKey | undefined
    /**
     * Unwraps these keys under the KEK and keeps them. If any key fails to unwrap, the call keeps none of
     * them, and the error lists the ids of the failed keys.
     */
    readonly unwrap: (
      keys: ReadonlyArray<WrappedKey>
    ) => Effect.Effect<void, KekMismatch | KekUnavailable>
    /** Drops a retired key. If a keystore omits this method, retired keys stay in memory until a restart. */
    readonly forget?: (keyId: KeyId) => void
    /**
     * The operations for using several KEKs. If a keystore omits this field, the cluster can have only one
     * KEK.
     */
    readonly slots?: KeystoreSlots
    /**
     * Proves to the leader which of the requested data keys this node can use (SPEC §14). The result has one
     * proof for each usable key, in any order.
     *
     * If the keystore already holds a key with the requested id and purpose, the proof uses that key.
     * Otherwise the requested key is unwrapped just for the proof, and is not kept.
     */
    readonly prove: (
      subject: Subject,
      keys: ReadonlyArray<AskedKey>
    ) => Effect.Effect<ReadonlyArray<KeyProof>>
    /**
     * Like `prove`, but reads the KEK source and uses that KEK alone. A proof then shows that the node could
     * restart. If a keystore omits this method, the node uses `prove` instead.
     */
    readonly proveFromSource?: (
      subject: Subject,
      keys: ReadonlyArray<AskedKey>
    ) => Effect.Effect<ReadonlyArray<KeyProof>, KekUnavailable>
    /**
     * Says whether a start could unwrap these keys with what `KekProvider.peek` returns. The result is
     * `undefined` unless the previous call read the same. Without this method, the node checks nothing.
     */
    readonly checkSource?: (keys: ReadonlyArray<WrappedKey>) => Effect.Effect<
      | {
          /** Describes content that cannot unwrap the keys. */
          readonly mismatch?: string
          /** Describes any other reason why the source cannot be loaded. */
          readonly problem?: string
        }
      | undefined
    >
    /**
     * Fails if a copy of this data directory would hold the KEK. The node calls this before its store gets
     * the first data keys. Without this method, the node checks nothing.
     */
    readonly checkDirectory?: (path: string) => Effect.Effect<void, KekUnavailable>
    /** Verifies another node's proofs, and returns the ids of the keys that have a valid proof. */
    readonly proven: (
      subject: Subject,
      keys: ReadonlyArray<AskedKey>,
      proofs: ReadonlyArray<KeyProof>
    ) => Effect.Effect<ReadonlySet<KeyId>>
    /**
     * Generates a key that encrypts one file outside the cluster, such as a backup. The parameter `beside` is
     * an existing wrapped key. Every KEK that unwraps that key will also unwrap the new key. If `beside` is
     * omitted, the new key is wrapped for this node's KEK.
     */
    readonly drawFileKey: (
      clusterId: ClusterId,
      beside?: Uint8Array
    ) => Effect.Effect<FileKey, KekUnavailable>
    /**
     * Returns proofs (`SnapshotProof`) that a snapshot file comes from this cluster.
     *
     * `provable` holds the bytes to authenticate: the file's head, without its proofs and signature.
     * `wrapped` is the key that encrypts the file, in wrapped form. The result has one proof for each loaded
     * KEK that can decrypt `wrapped`.
     *
     * If a keystore omits this method, backups have no proof, and a restore needs `--allow-unauthenticated`.
     */
    readonly proveFile?: (
      provable: Uint8Array,
      wrapped: Uint8Array
    ) => Effect.Effect<ReadonlyArray<Uint8Array>>
    /**
     * Generates a data key with an id that is not in `taken`, and wraps it. The keystore does not keep the
     * key yet. Like every other member, this node receives the key from the Raft log.
     */
    readonly draw: (options: {
      /** What the key will encrypt: either stored values or log entries. */
      readonly purpose: KeyPurpose
      /** The cluster that creates the key. */
      readonly clusterId: ClusterId
      /** The ids that the cluster's other keys already have. */
      readonly taken: ReadonlySet<KeyId>
      /**
       * An existing wrapped key of the cluster. Every KEK that unwraps this key must also unwrap the new key.
       */
      readonly beside?: Uint8Array
      /**
       * True if a durable store is about to get its first data keys. The default keystore then refuses a KEK
       * of zeros, a KEK that is no longer in its file, and a source that now gives another KEK.
       */
      readonly isFirst?: boolean
    }) => Effect.Effect<NewKey, KekUnavailable>
  }
>()("sealog/Keystore") {}
