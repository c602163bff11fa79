/**
 * The unwrapped DEKs of this node, in memory only (SPEC §1, §4).
 *
 * Looked up synchronously per entry and per value; filled once at start-up and whenever an entry
 * brings a key. Never persisted, never printed.
 *
 * **What a replacement keeps**
 * 1. `get` is synchronous. From the `unwrap` that brought a key on it answers that very key, under its
 *    own id, purpose and cluster: all three are part of what is authenticated. One that is forgotten halts
 *    the node at the next entry or value under it.
 * 2. The wrapped bytes, 1 to 1,024 of them, are all that is kept of a key. Each node of the cluster can
 *    unwrap them at each of its starts, for as long as there is data under the key.
 * 3. `unwrap` keeps all the keys or none of them.
 * 4. `draw` takes 32 new random bytes for each key, and an id that is not 0.
 * 5. `prove` answers for a key only if this node can use it. By that a leader knows that the next step of
 *    encryption halts nobody.
 * 6. A key of `drawFileKey` is wrapped as `KeystoreLive` does it, or the command `sealog snapshot` cannot
 *    open the file.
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

/** A DEK drawn on the leader, ready to be proposed. */
export interface NewKey {
  readonly keyId: KeyId
  readonly wrapped: Uint8Array
}

/** It seals one file, and is forgotten with it. */
export interface FileKey {
  readonly key: DataKey
  readonly wrapped: Uint8Array
}

/** Which KEKs open the DEKs (SPEC §4). Each method is given wrapped bytes, and asks no custodian. */
export interface KeystoreSlots {
  readonly of: (wrapped: Uint8Array) => Slotted
  /** The slot of the KEK that this node has read last. */
  readonly own: (wrapped: Uint8Array) => KeySlot | undefined
  /** These DEKs, all of which it has unwrapped, to be opened from these slots and no other. */
  readonly wrap: (
    keys: ReadonlyArray<WrappedKey>,
    slots: ReadonlyArray<KeySlot>
  ) => ReadonlyArray<NewKey>
  /** A new DEK that nothing is sealed under: whoever proves it can start with one of these slots. */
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
    /** `off`: the node has no source of a KEK; `withoutKek`: it has one, which gave none. */
    readonly encryption: CapabilityAnswer["encryption"]
    readonly get: (keyId: KeyId) => DataKey | undefined
    /**
     * Unwraps these keys under the KEK and keeps them. Fails with the ids of all that do not unwrap,
     * and then keeps none of them.
     */
    readonly unwrap: (
      keys: ReadonlyArray<WrappedKey>
    ) => Effect.Effect<void, KekMismatch | KekUnavailable>
    /** The cluster needs that key no more. Without this method it is forgotten at the next start. */
    readonly forget?: (keyId: KeyId) => void
    /** KEKs in slots. Without it the cluster has the one KEK that its nodes start with. */
    readonly slots?: KeystoreSlots
    /**
     * A proof for each of these keys that this node can use: the one it holds under that id and
     * purpose, or else the one that unwraps under its KEK, which is not kept (SPEC §14).
     */
    readonly prove: (
      subject: Subject,
      keys: ReadonlyArray<AskedKey>
    ) => Effect.Effect<ReadonlyArray<KeyProof>>
    /** The keys whose proofs are right, as this node computes them. */
    readonly proven: (
      subject: Subject,
      keys: ReadonlyArray<AskedKey>,
      proofs: ReadonlyArray<KeyProof>
    ) => Effect.Effect<ReadonlySet<KeyId>>
    /**
     * A key for one file that is kept apart from the cluster, which its KEK opens; or every KEK that opens
     * the wrapped key `beside` it.
     */
    readonly drawFileKey: (
      clusterId: ClusterId,
      beside?: Uint8Array
    ) => Effect.Effect<FileKey, KekUnavailable>
    /**
     * Proofs that this cluster has made a snapshot file (`SnapshotProof`): one for each KEK that this node
     * holds and that opens the `wrapped` key of the file. `provable` is what they are made over. Without
     * this method backups have no proof, and a restore needs `--allow-unauthenticated`.
     */
    readonly proveFile?: (
      provable: Uint8Array,
      wrapped: Uint8Array
    ) => Effect.Effect<ReadonlyArray<Uint8Array>>
    /**
     * Draws a DEK and a key id that is not among `taken`, and wraps the DEK. The DEK itself is
     * forgotten: it comes back through the log, as it does on every replica.
     */
    readonly draw: (options: {
      readonly purpose: KeyPurpose
      readonly clusterId: ClusterId
      readonly taken: ReadonlySet<KeyId>
      /** A wrapped key of the cluster: whatever KEK opens that one is to open this one. */
      readonly beside?: Uint8Array
    }) => Effect.Effect<NewKey, KekUnavailable>
  }
>()("sealog/Keystore") {}
