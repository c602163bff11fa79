/**
 * Decides what a node does if it opens a log in a database and finds plaintext there (SPEC §25).
 *
 * Proof: `test/layers/node/SharedSealing.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Latch from "effect/Latch"

/**
 * With `required`, the node rejects a log that contains plaintext. With `convert`, the node replaces the
 * plaintext with encrypted data, provided that log encryption is already on.
 */
export type Mode = "required" | "convert"

export class SharedSealing extends Context.Service<
  SharedSealing,
  {
    readonly mode: Mode | undefined
    /**
     * This latch opens once the stored log has been checked for plaintext and accepted. No snapshot is saved
     * before then. Otherwise unchecked plaintext could be copied into an encrypted snapshot, and would be
     * trusted from then on.
     */
    readonly accepted: Latch.Latch
    /** What the database held when the log was opened. `replication/postgres/Stores` sets both fields. */
    readonly stored: { hasSealedSnapshot: boolean; firstIndex: number }
  }
>()("sealog/SharedSealing") {}
