/**
 * The unwrapped data keys of this node, held only in memory (SPEC §1, §4).
 *
 * Keys are looked up synchronously for each entry and each value. The keystore is filled at start-up and
 * whenever an entry delivers a key. Its keys are never persisted or printed.
 *
 * **Rules for a custom keystore**
 * 1. `get` is synchronous. Once `unwrap` has added a key, `get` returns that key with its original id,
 *    purpose and cluster, because all three are authenticated. If `get` loses a key, the node halts at the
 *    next entry or value that is sealed under that key.
 * 2. Only the wrapped bytes of a key are stored, 1 to 1,024 of them. Every node of the cluster must be able
 *    to unwrap them at every start, for as long as data exists under the key.
 * 3. `unwrap` keeps all the keys or none of them.
 * 4. `draw` uses 32 fresh random bytes for each key, and an id that is not 0.
 * 5. `prove` returns a proof for a key only if this node can use the key. The leader relies on that to know
 *    that the next encryption step will not halt any node.
 * 6. `drawFileKey` must wrap its key as `KeystoreLive` does, or `sealog snapshot` cannot open the file.
 *
 * Proof: `test/layers/encryption/Keystore.test.ts`, `test/examples/OwnParts.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { CapabilityAnswer, KeyProof } from "../../domain/capability/CapabilityAnswer.ts"
import type { AskedKey } from "../../domain/capability/Challenge.ts"
import type { Subject } from "../../domain/capability/Proof.ts"
import type { DataKey, KeyPurpose } from "../../domain/encryption/DataKey.ts"
import type { KekMismatch, KekUnavailable } from "../../domain/encryption/Errors.ts"
import type { KeySlot } from "../../domain/encryption/KeySlot.ts"
import type { WrappedKey } from "../../domain/encryption/SidecarState.ts"
import type { Slotted } from "../../domain/encryption/SlottedDek.ts"
import type { ClusterId, KeyId } from "../../domain/Ids.ts"

/** A data key generated on the leader, ready to be proposed. */
export interface NewKey {
  readonly keyId: KeyId
  readonly wrapped: Uint8Array
}

/** A key that seals one file and is then discarded. */
export interface FileKey {
  readonly key: DataKey
  readonly wrapped: Uint8Array
}

/** Manages which KEKs open the data keys (SPEC §4). The methods never contact the KEK source. */
export interface KeystoreSlots {
  readonly of: (wrapped: Uint8Array) => Slotted
  /** Returns this node's slot. If several loaded KEKs have slots, the most recently loaded KEK wins. */
  readonly own: (wrapped: Uint8Array) => KeySlot | undefined
  /** Wraps these data keys for exactly these slots. The keystore must already hold all of the keys. */
  readonly wrap: (
    keys: ReadonlyArray<WrappedKey>,
    slots: ReadonlyArray<KeySlot>
  ) => ReadonlyArray<NewKey>
  /**
   * Generates a throwaway data key for these slots. If a node can unwrap the key, it can start with one of
   * them.
   */
  readonly probe: (
    clusterId: ClusterId,
    taken: ReadonlySet<KeyId>,
    slots: ReadonlyArray<KeySlot>
  ) => AskedKey
}

export class Keystore extends Context.Service<
  Keystore,
  {
    readonly hasKek: boolean
    /** `off`: the node has no KEK source. `withoutKek`: the node has a source, but it returned no KEK. */
    readonly encryption: CapabilityAnswer["encryption"]
    readonly get: (keyId: KeyId) => DataKey | undefined
    /**
     * Unwraps these keys under the KEK and keeps them. If any key does not unwrap, it keeps none, and fails
     * with the ids of all keys that did not unwrap.
     */
    readonly unwrap: (
      keys: ReadonlyArray<WrappedKey>
    ) => Effect.Effect<void, KekMismatch | KekUnavailable>
    /** Drops a retired key. If a keystore omits this method, retired keys stay in memory until a restart. */
    readonly forget?: (keyId: KeyId) => void
    /** Support for KEK slots. If a keystore omits this, the cluster can have only one KEK. */
    readonly slots?: KeystoreSlots
    /**
     * Returns a proof for each of these keys that this node can use. If the keystore holds a key with that id
     * and purpose, it uses the held key. Otherwise it unwraps the key temporarily (SPEC §14).
     */
    readonly prove: (
      subject: Subject,
      keys: ReadonlyArray<AskedKey>
    ) => Effect.Effect<ReadonlyArray<KeyProof>>
    /** Returns the ids of the keys whose proofs this node verifies as valid. */
    readonly proven: (
      subject: Subject,
      keys: ReadonlyArray<AskedKey>,
      proofs: ReadonlyArray<KeyProof>
    ) => Effect.Effect<ReadonlySet<KeyId>>
    /**
     * Generates a key for one file that is stored outside the cluster. By default the key is wrapped for the
     * node's KEK. If `beside` is set, the key is wrapped for the same KEKs as `beside`.
     */
    readonly drawFileKey: (
      clusterId: ClusterId,
      beside?: Uint8Array
    ) => Effect.Effect<FileKey, KekUnavailable>
    /**
     * Returns proofs that this cluster made a snapshot file (`SnapshotProof`). Each loaded KEK that opens the
     * file's `wrapped` key yields one proof over `provable`. If a keystore omits this method, backups have no
     * proof, and a restore needs `--allow-unauthenticated`.
     */
    readonly proveFile?: (
      provable: Uint8Array,
      wrapped: Uint8Array
    ) => Effect.Effect<ReadonlyArray<Uint8Array>>
    /**
     * Generates a data key with an id that is not in `taken`, and wraps it. The keystore does not keep the
     * key: this node receives it through the log, like every other replica.
     */
    readonly draw: (options: {
      readonly purpose: KeyPurpose
      readonly clusterId: ClusterId
      readonly taken: ReadonlySet<KeyId>
      /** An existing wrapped key of the cluster. Every KEK that opens it must also open the new key. */
      readonly beside?: Uint8Array
    }) => Effect.Effect<NewKey, KekUnavailable>
  }
>()("sealog/Keystore") {}
