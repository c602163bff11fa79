/**
 * Turns the nodes' answers to a capability check into a `CapabilityCheckFailed` error. The error lists each
 * node that cannot take part in encryption, with the reason (SPEC §14).
 *
 * Proof: `test/layers/encryption/CapabilityGate.test.ts`.
 */
import * as Effect from "effect/Effect"
import { CapabilityCheckFailed } from "../../domain/capability/Errors.ts"
import * as Verdict from "../../domain/capability/Verdict.ts"
import type { Surveyed } from "../../services/encryption/CapabilityGate.ts"

export const unlessAble = (
  surveyed: ReadonlyArray<Surveyed>
): Effect.Effect<void, CapabilityCheckFailed> => {
  const nodes = Verdict.refused(surveyed)
  return nodes.length > 0 ? Effect.fail(new CapabilityCheckFailed({ nodes })) : Effect.void
}
