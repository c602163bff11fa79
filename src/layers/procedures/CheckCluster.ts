/** Scans and compares the states of all members (SPEC §26). Proof: `test/e2e/Check.test.ts`. */

import * as Effect from "effect/Effect"
import type { ClusterCheck } from "../../domain/server/api/CheckApi.ts"
import * as RestartFindings from "../client/RestartFindings.ts"
import * as Procedure from "./Procedure.ts"
import type { Client } from "./ProcedureClient.ts"

export const run = (client: Client) => client.call("ClusterCheck")

/** The errors of a check. A damaged or silent member is not an error, but a part of the result. */
export type Failure = Effect.Error<ReturnType<typeof run>>

export const make = (client: Client): Procedure.Procedure<ClusterCheck, never, Failure> =>
  Procedure.make<ClusterCheck, never, Failure, never>(() =>
    Effect.tap(run(client), RestartFindings.log(client))
  )
