/**
 * If true, a cluster that this node creates is encrypted from the start (SPEC §2). Such a cluster never
 * stores a plaintext write.
 *
 * `sealog serve` enables this setting when it has a KEK. A program that embeds a node must opt in with
 * `beginSealed`, because programs written for earlier releases expect a new cluster to be in phase 0
 * (plaintext). A new embedded node with `beginSealed` refuses to start without a KEK.
 * Proof: `test/layers/node/BeginsSealed.test.ts`, `Boot.test.ts`, `test/e2e/SealedFounding.test.ts`.
 */
import * as Context from "effect/Context"

export const BeginsSealed: Context.Reference<boolean> = Context.Reference<boolean>(
  "sealog/BeginsSealed",
  { defaultValue: () => false }
)
