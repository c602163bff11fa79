/**
 * Whether the node is meant to be encrypted. A cluster that such a node creates is encrypted from the start,
 * and never stores a plaintext write (SPEC §2).
 *
 * It is false only if the operator or the program has chosen plaintext. `"ifKek"` means that a program has
 * not chosen, so a KEK source that returns no KEK is not an error.
 * Proof: `test/layers/node/BeginsSealed.test.ts`, `Boot.test.ts`, `test/e2e/SealedFounding.test.ts`.
 */
import * as Context from "effect/Context"

export const BeginsSealed: Context.Reference<boolean | "ifKek"> = Context.Reference<
  boolean | "ifKek"
>("sealog/BeginsSealed", { defaultValue: () => false })
