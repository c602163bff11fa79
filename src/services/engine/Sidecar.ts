/**
 * The replicated encryption state as this node has applied it: DEKs, phases, and who may seal (SPEC §4,
 * §11).
 *
 * To be read only, and afresh each time: it changes exactly when the applied index does. Applying is the
 * engine's: the applier has the state, and tells this service once where it is.
 *
 * **What a replacement keeps**
 * 1. `state` and `registry` answer what the followed applier has at that very moment, never a copy of an
 *    earlier one: a rotation, a cutover and the question who may take part in it are decided by them.
 * 2. They are synchronous, and may be asked for each request.
 * 3. Nothing in them is changed.
 *
 * Whether an entry or a value is sealed does not depend on this service: the applier uses its own state.
 * Proof: `test/domain/apply/Applier.test.ts`, `test/layers/node/NodeParts.test.ts`.
 */
import * as Context from "effect/Context"
import type { Applier } from "../../domain/apply/Applier.ts"
import type { SidecarState } from "../../domain/encryption/SidecarState.ts"
import type { WriterRegistry } from "../../domain/encryption/WriterRegistry.ts"

/** The applied encryption state where it is kept; each reading of a field is a fresh one. */
export type AppliedEncryption = Pick<Applier, "sidecar" | "registry">

export class Sidecar extends Context.Service<
  Sidecar,
  {
    /** Called once, while the node starts and before anybody reads. */
    readonly follow: (applied: AppliedEncryption) => void
    readonly state: () => SidecarState
    /** The writers of sealed entries, and their epochs. */
    readonly registry: () => WriterRegistry
  }
>()("sealog/Sidecar") {}
