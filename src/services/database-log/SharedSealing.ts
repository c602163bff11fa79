/**
 * Decides how one opening of a log in a database treats plaintext in that database (SPEC §25).
 *
 * Proof: `test/layers/node/SharedSealing.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Latch from "effect/Latch"

/** `required` rejects plaintext in the database. `convert` replaces it, provided that the log is cut over. */
export type Mode = "required" | "convert"

export class SharedSealing extends Context.Service<
  SharedSealing,
  {
    readonly mode: Mode | undefined
    /** Snapshots wait for this latch. Otherwise they could seal rejected rows, making them look valid. */
    readonly accepted: Latch.Latch
    /** The state of the database at the opening. `database-log/Stores` sets both fields. */
    readonly stored: { hasSealedSnapshot: boolean; firstIndex: number }
  }
>()("sealog/SharedSealing") {}

export type PlantedBug =
  | "writesPlaintextSnapshot"
  | "unsealsWithoutOption"
  | "ignoresSlots"
  | "acceptsPlaintextLog"
  | "acceptsPlaintextEntries"
  | "acceptsPlaintextSnapshot"
  | "acceptsFileWithoutKey"
  | "acceptsMissingEnd"
  | "compactsRejectedLog"
  | "keepsPlaintext"
  | "movesPlaintextLog"
  | "movesPlaintextEntries"

/** Breaks one rule, to show that a test notices. The package does not export it. */
export const PlantedBug = Context.Reference<PlantedBug | undefined>("sealog/SharedSealingBug", {
  defaultValue: () => undefined
})
