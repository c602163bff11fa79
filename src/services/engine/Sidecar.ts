/**
 * The replicated encryption state as this node has applied it: DEKs, phases, and who may seal (SPEC §4,
 * §11).
 *
 * The state is read-only and must not be cached: it changes together with the applied index. The applier
 * owns the state, and registers itself with this service once.
 *
 * **Rules for a replacement**
 * 1. `state` and `registry` return what the applier holds at that moment, never an earlier copy. Rotations,
 *    the cutover and the check of who may take part in it depend on them.
 * 2. Both are synchronous, and may be called for every request.
 * 3. The values that they return are never modified.
 *
 * Whether an entry or a value is sealed does not depend on this service: the applier uses its own state.
 * Proof: `test/domain/apply/Applier.test.ts`, `test/layers/node/NodeParts.test.ts`.
 */
import * as Context from "effect/Context"
import type { Applier } from "../../domain/apply/Applier.ts"
import type { SidecarState } from "../../domain/encryption/SidecarState.ts"
import type { WriterRegistry } from "../../domain/encryption/WriterRegistry.ts"

/** The applier's view of the encryption state. Each read of a field returns the current value. */
export type AppliedEncryption = Pick<Applier, "sidecar" | "registry">

export class Sidecar extends Context.Service<
  Sidecar,
  {
    /** Called once while the node starts, before the first read. */
    readonly follow: (applied: AppliedEncryption) => void
    readonly state: () => SidecarState
    /** The writers of sealed entries, and their epochs. */
    readonly registry: () => WriterRegistry
  }
>()("sealog/Sidecar") {}
