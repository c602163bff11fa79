/**
 * The entry point for replacing the internals of a node. It exports the services of the four parts
 * (`NodeParts`), and their default layers. Pass your own layers to a node with the option `parts`.
 *
 * Each service documents the rules that a replacement must follow. A replacement that breaks these rules
 * blocks writes or halts the node.
 * Proof: `test/examples/OwnParts.test.ts`, `test/package/Package.test.ts`.
 */

// ── The node ─────────────────────────────────────────────────────────────────────────────────────

/** The four replaceable parts of a node: `Keystore`, `QuiescenceBarrier`, `Sidecar` and `WrapFlag`. */
export type { NodeParts, Replacements as PartReplacements } from "./layers/node/NodeParts.ts"
/** The same node layers as in `Sealog` (`layer`, `layerKv`, in-memory), but you provide `NodeParts`. */
export * as NodeWithParts from "./layers/node/NodeWithParts.ts"

// ── The keystore: the data keys (DEKs) of a node, in memory ──────────────────────────────────────

/** Proves that a node can use an encryption key, without revealing that key. */
export * as CapabilityProof from "./domain/encryption/capability/Proof.ts"
/** A data key (DEK). Code can encrypt with it, but printing it does not reveal its bytes. */
export { DataKey, type DataKeyIdentity, keyBytes } from "./domain/encryption/DataKey.ts"
/** The default `Keystore`, which decrypts the DEKs with the KEK from your `KekProvider`. */
export * as KeystoreLive from "./layers/encryption/keys/KeystoreLive.ts"
/** Random bytes from the operating system, which `KeystoreLive` requires. */
export * as CsprngNode from "./layers/node/CsprngNode.ts"
export { type FileKey, Keystore, type NewKey } from "./services/encryption/Keystore.ts"

// ── The quiescence barrier: blocks writes during the cutover ─────────────────────────────────────

/** The default `QuiescenceBarrier`, which keeps its state in memory. */
export * as QuiescenceBarrierLive from "./layers/encryption/cutover/QuiescenceBarrierLive.ts"
export { QuiescenceBarrier } from "./services/encryption/QuiescenceBarrier.ts"

// ── The wrap flag: says whether new entries are to be sealed ─────────────────────────────────────

/** The default `WrapFlag`, which is a variable in memory. */
export * as WrapFlagLive from "./layers/encryption/cutover/WrapFlagLive.ts"
export { WrapFlag, type WrapFlagCause } from "./services/encryption/WrapFlag.ts"

// ── The sidecar: the replicated encryption state, as this node has applied it ────────────────────

/** The default `Sidecar`, which reads the encryption state from the node's applied state. */
export * as SidecarLive from "./layers/replication/engine/SidecarLive.ts"
export { type AppliedEncryption, Sidecar } from "./services/replication/Sidecar.ts"

// The compiler needs these names to write your `.d.ts` files when your code infers a type from a service.

export type { KeyProof as InferredKeyProof } from "./domain/encryption/capability/CapabilityAnswer.ts"
export type { AskedKey as InferredAskedKey } from "./domain/encryption/capability/Challenge.ts"
export type { Subject as InferredProofSubject } from "./domain/encryption/capability/Proof.ts"
export type { Barrier as InferredBarrier } from "./domain/encryption/cutover/Barrier.ts"
export type { EnvelopeRefused as InferredEnvelopeRefused } from "./domain/encryption/Errors.ts"
export type {
  SidecarState as InferredSidecarState,
  WrappedKey as InferredWrappedKey
} from "./domain/encryption/SidecarState.ts"
export type { Slotted as InferredSlottedDek } from "./domain/encryption/SlottedDek.ts"
export type {
  Row as InferredWriterRow,
  Writer as InferredWriter,
  WriterRegistry as InferredWriterRegistry
} from "./domain/encryption/WriterRegistry.ts"
export type { KeystoreSlots as InferredKeystoreSlots } from "./services/encryption/Keystore.ts"
