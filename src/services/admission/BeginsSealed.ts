/**
 * Whether a cluster founded by this node begins sealed (SPEC §2). Such a cluster never stores a plaintext
 * write.
 *
 * `sealog serve` sets it when it has a KEK. A program that embeds a node opts in with `beginSealed`, because
 * programs written for earlier releases rely on phase 0. Without a KEK it has no effect.
 * Proof: `test/e2e/SealedFounding.test.ts`.
 */
import * as Context from "effect/Context"

export const BeginsSealed: Context.Reference<boolean> = Context.Reference<boolean>(
  "sealog/BeginsSealed",
  { defaultValue: () => false }
)
