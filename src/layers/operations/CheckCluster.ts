/** Scans and compares the states of all members (SPEC §26). Proof: `test/e2e/Check.test.ts`. */

import * as Effect from "effect/Effect"
import type { ClusterCheck } from "../../domain/api/CheckApi.ts"
import * as ReadableError from "../../domain/ReadableError.ts"
import * as RestartFindings from "../client/RestartFindings.ts"
import * as Procedure from "../procedures/Procedure.ts"
import type { Client } from "../procedures/ProcedureClient.ts"
import * as Connection from "../wire/Connection.ts"

/** The connected node runs an earlier release, so no member was checked. */
export class CheckUnavailable extends ReadableError.Tagged("CheckUnavailable")<{
  /** The node that was asked. */
  readonly endpoint: string
}> {
  override get message(): string {
    return `the node at ${this.endpoint} runs an earlier release, which has no check; upgrade it, or ask another member`
  }
}

export const run = (client: Client) =>
  Effect.catchTag(client.call("ClusterCheck"), "RequestDied", (failure) =>
    Effect.fail(
      Connection.isUnknownRequest(failure)
        ? new CheckUnavailable({ endpoint: failure.endpoint })
        : failure
    )
  )

/** The errors of a check. A damaged or silent member is not an error, but a part of the result. */
export type Failure = Effect.Error<ReturnType<typeof run>>

export const make = (client: Client): Procedure.Procedure<ClusterCheck, never, Failure> =>
  Procedure.make<ClusterCheck, never, Failure, never>(() =>
    Effect.tap(run(client), RestartFindings.log(client))
  )
