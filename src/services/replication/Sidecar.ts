/**
 * The replicated encryption state as this node has applied it: the data keys, the phase, and the nodes that
 * may encrypt log entries (SPEC §4, §11).
 *
 * The applier owns the state. This service lets the rest of the node read it.
 * Proof: `test/domain/replication/apply/Applier.test.ts`, `test/layers/node/NodeParts.test.ts`.
 */
import * as Context from "effect/Context"
import type { SidecarState } from "../../domain/encryption/SidecarState.ts"
import type { WriterRegistry } from "../../domain/encryption/WriterRegistry.ts"
import type { Applier } from "../../domain/replication/apply/Applier.ts"

/** The applier's view of the encryption state. Each read of a field returns the current value. */
export type AppliedEncryption = Pick<Applier, "sidecar" | "registry">

/**
 * The replicated encryption state, as this node has applied it: the data keys, the phase and the writers. The
 * state is read-only. Do not cache it, because it changes with the applied index.
 *
 * **Rules for a custom implementation**
 * 1. `state` and `registry` return the applier's current values, never an earlier copy. Stale values would
 *    break key rotation and the cutover, including the cutover's preliminary check of the members.
 * 2. Both functions are synchronous, and may be called for every request.
 * 3. The returned values are never modified.
 *
 * This service does not decide whether an entry or a value is sealed. The applier decides that.
 */
export class Sidecar extends Context.Service<
  Sidecar,
  {
    /** Connects this service to the applier's state. Called once at start-up, before the first read. */
    readonly follow: (applied: AppliedEncryption) => void
    /** Returns the wrapped data keys, and the indexes at which encryption began. */
    readonly state: () => SidecarState
    /** Returns the nodes that are registered to encrypt log entries, and their epochs. */
    readonly registry: () => WriterRegistry
  }
>()("sealog/Sidecar") {}
