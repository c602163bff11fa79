/**
 * Sealog for those who change how it works: a node that requires its four inner parts, and the parts that a
 * node has otherwise. Replace one and keep three.
 *
 * **What this entry promises**: less than `sealog` and `sealog/client`, which are stable. What is here
 * follows the inside of a node and may change with a minor version; the types tell you. A patch changes
 * nothing. Each service says what a replacement keeps: one that does not stops writes, or halts the node.
 * Proof: `test/examples/OwnParts.test.ts`, `test/package/Package.test.ts`.
 */

// ── The node ─────────────────────────────────────────────────────────────────────────────────────

/** All four parts; a node requires them. */
export type { NodeParts } from "./layers/node/NodeParts.ts"
/** `layer`, `layerKv` and their memory twins, as in `Sealog`; each requires the four parts. */
export * as NodeWithParts from "./layers/node/NodeWithParts.ts"

// ── The keystore: the data keys (DEKs) of a node, in memory ──────────────────────────────────────

/** Shows that a node can use a key, without showing the key. */
export * as CapabilityProof from "./domain/capability/Proof.ts"
/** A DEK that can be used and not printed. */
export { DataKey, type DataKeyIdentity, keyBytes } from "./domain/encryption/DataKey.ts"
/** A DEK under a `KeyEncryptionKey`, as `KeystoreLive` wraps it. */
export * as WrappedDek from "./domain/encryption/WrappedDek.ts"
/** Unwraps the DEKs under the key of your `KekProvider`. */
export * as KeystoreLive from "./layers/encryption/KeystoreLive.ts"
/** Random bytes of the operating system, which `KeystoreLive` requires. */
export * as CsprngNode from "./layers/node/CsprngNode.ts"
export { type FileKey, Keystore, type NewKey } from "./services/encryption/Keystore.ts"

// ── The quiescence barrier: holds writes off while the cutover is made ───────────────────────────

/** Its decisions, as functions of a state. */
export * as Barrier from "./domain/cutover/Barrier.ts"
export * as QuiescenceBarrierLive from "./layers/cutover/QuiescenceBarrierLive.ts"
export { QuiescenceBarrier } from "./services/cutover/QuiescenceBarrier.ts"

// ── The wrap flag: says whether new entries are to be sealed ─────────────────────────────────────

export * as WrapFlagLive from "./layers/cutover/WrapFlagLive.ts"
export { WrapFlag, type WrapFlagCause } from "./services/cutover/WrapFlag.ts"

// ── The sidecar: the replicated encryption state, as this node has applied it ────────────────────

/** What it holds; `phase` says how far encryption is. */
export * as SidecarState from "./domain/encryption/SidecarState.ts"
export * as SidecarLive from "./layers/engine/SidecarLive.ts"
export { type AppliedEncryption, Sidecar } from "./services/engine/Sidecar.ts"
