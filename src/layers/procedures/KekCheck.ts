/**
 * Asks whether the first step of an encryption would accept every member and its KEK (SPEC §14).
 *
 * The leader makes the same checks in that step. Every caller asks first all the same: it may be about to
 * save a backup, and a leader of 1.13.0 accepts a source that fails.
 * Proof: `test/layers/procedures/KekCheck.test.ts`.
 */
import * as Effect from "effect/Effect"
import { CapabilityCheckFailed } from "../../domain/capability/Errors.ts"
import { type Client, untilKnown } from "./ProcedureClient.ts"

/** Fails as the first step would. Checks nothing once that step is done. */
export const run = (client: Client) =>
  untilKnown(client, client.encryptionPreflight).pipe(
    Effect.tap(({ refusal }) => (refusal === undefined ? Effect.void : Effect.fail(refusal))),
    Effect.flatMap(({ uncheckedKeks = [] }) => {
      const reason = { _tag: "KekMissing", problem: "sourceFails" } as const
      const nodes = uncheckedKeks.map((nodeName) => ({ nodeName, reason }))
      return nodes.length === 0 ? Effect.void : Effect.fail(new CapabilityCheckFailed({ nodes }))
    })
  )
