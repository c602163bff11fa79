/**
 * Does a cluster that this node founds begin sealed (SPEC §2)? Then no write of it is ever in plaintext.
 *
 * `sealog serve` with a KEK sets it. A program with a node in it sets `beginSealed`, because programs of
 * earlier releases rely on phase 0. Without a KEK it has no effect. Proof: `test/e2e/SealedFounding.test.ts`.
 */
import * as Context from "effect/Context"

export const BeginsSealed: Context.Reference<boolean> = Context.Reference<boolean>(
  "sealog/BeginsSealed",
  { defaultValue: () => false }
)
