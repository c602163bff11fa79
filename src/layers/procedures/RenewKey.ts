/**
 * Replaces the key that identifies the cluster to its clients (SPEC §21).
 *
 * The procedure rotates the storage data key, and derives the new cluster key from the new data key. Only
 * current members receive that data key. The procedure is not idempotent: each run creates another key.
 * Proof: `test/e2e/Compromised.test.ts`, `test/simulation/operators/`.
 */
import * as Effect from "effect/Effect"
import { type Client, untilKnown } from "./ProcedureClient.ts"

/** The new fingerprint, and the clients whose access files must be updated. */
export type Result = { readonly fingerprint: string; readonly clients: ReadonlyArray<string> }

export const run = Effect.fnUntraced(function* (client: Client) {
  const { keyId } = yield* client.call("RotateDek", { purpose: "storage" })
  const { fingerprint } = yield* untilKnown(client, client.call("AccessRenewKey", { keyId }))
  const clients = (yield* client.call("AccessList")).map(({ name }) => name)
  const result: Result = { fingerprint, clients }
  return result
})
