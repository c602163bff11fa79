/**
 * The part of the state store that only a rebuild and a scan use (SPEC §26).
 *
 * Proof: `test/layers/replication/integrity/DamagedReplay.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { RecordCorrupted } from "../../domain/base/bytes/Errors.ts"
import type { DataDirectoryFailure } from "../../domain/storage/Errors.ts"

export class StateCondition extends Context.Service<
  StateCondition,
  {
    /** Why the state did not open at the start. `StateStore` can then only stage and install a state. */
    readonly failure: DataDirectoryFailure | RecordCorrupted | undefined
    /** Keeps the current state file as `state/damaged`, until `StateStore.removeOld` runs. */
    readonly setAside: Effect.Effect<void, DataDirectoryFailure>
    /**
     * Set on a sole member if a walk over the file kills the process (`proven`), or may have done so
     * (`suspected`). The node then starts no walk by itself.
     */
    readonly walkRisk: () => "proven" | "suspected" | undefined
    /** Runs a scan. A scan that ends clears `walkRisk`. */
    readonly scanning: <A, E, R>(scan: Effect.Effect<A, E, R>) => Effect.Effect<A, E, R>
    /** The rows that a write has missed in the current file. Only a store on LMDB can have them. */
    readonly surplusRows?: {
      readonly exist: () => boolean
      /** Sets the one listener, which is called whenever `exist` may have become true. */
      readonly listen: (listener: () => void) => void
    }
  }
>()("sealog/StateCondition") {}

type Scans = Pick<StateCondition["Service"], "scanning" | "surplusRows" | "walkRisk">

/** A program's own store has no `StateCondition`. */
export const scanCondition: Effect.Effect<Scans> = Effect.map(
  Effect.serviceOption(StateCondition),
  Option.getOrElse((): Scans => ({ walkRisk: () => undefined, scanning: (scan) => scan }))
)
