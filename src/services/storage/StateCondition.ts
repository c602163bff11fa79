/** The part of the state store that only a rebuild uses (SPEC §26). */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { RecordCorrupted } from "../../domain/bytes/Errors.ts"
import type { DataDirectoryFailure } from "../../domain/state/Errors.ts"

export class StateCondition extends Context.Service<
  StateCondition,
  {
    /** Why the state did not open at the start. `StateStore` can then only stage and install a state. */
    readonly failure: DataDirectoryFailure | RecordCorrupted | undefined
    /** Keeps the current state file as `state/damaged`, until `StateStore.removeOld` runs. */
    readonly setAside: Effect.Effect<void, DataDirectoryFailure>
  }
>()("sealog/StateCondition") {}
