/**
 * Asks whether the first step of an encryption would accept every member and its KEK (SPEC §14).
 *
 * The leader makes the same checks in that step. A caller asks earlier if it is about to save a backup.
 * Proof: `test/layers/procedures/KekCheck.test.ts`.
 */
import * as Effect from "effect/Effect"
import { CapabilityCheckFailed } from "../../domain/capability/Errors.ts"
import type { NodeName } from "../../domain/Ids.ts"
import * as Connection from "../wire/Connection.ts"
import * as UncheckedKeksHeader from "../wire/UncheckedKeksHeader.ts"
import { type Client, untilKnown } from "./ProcedureClient.ts"

interface Outcome {
  readonly uncheckedKeks?: ReadonlyArray<NodeName>
}

/**
 * Returns the client for one run of an encryption. Its checks skip every source that has failed in this run,
 * because each attempt with a rejected PIN brings a token closer to locking itself.
 */
export function forOneRun(client: Client): Client {
  let skippedNames: ReadonlyArray<NodeName> = []
  const skipFailed = Effect.fnUntraced(function* <A extends Outcome, E>(
    check: Effect.Effect<A, E>
  ) {
    const outcome = yield* UncheckedKeksHeader.send(skippedNames, check)
    skippedNames = outcome.uncheckedKeks ?? []
    return outcome
  })
  return {
    ...client,
    encryptionPreflight: skipFailed(client.encryptionPreflight),
    enableStorageEnvelope: skipFailed(client.enableStorageEnvelope)
  }
}

/** Fails as the first step would, and returns the warnings. Checks nothing once that step is done. */
export const run = (client: Client) =>
  untilKnown(client, client.encryptionPreflight).pipe(
    Effect.tap(({ refusal }) => (refusal === undefined ? Effect.void : Effect.fail(refusal))),
    Effect.catchTag("RequestDied", (failure) =>
      Connection.isUnknownRequest(failure) ? checkStatuses(client) : Effect.fail(failure)
    ),
    Effect.map(warningsOf)
  )

/** Returns one warning if a member's KEK source was not checked. */
export const warningsOf = ({ uncheckedKeks = [] }: Outcome): ReadonlyArray<string> =>
  uncheckedKeks.length === 0
    ? []
    : [
        `the KEK source of ${uncheckedKeks.join(", ")} was not checked: it cannot be read again, its PIN was rejected, or a node runs an earlier release. Look for the cause in that member's log. This run does not ask that source again. Correct a rejected PIN before another run, because each attempt can lock the token. Before any restart, run \`sealog snapshot verify\` on a new backup with your stored KEK`
      ]

/** An earlier release lacks the request, but reports which members have a KEK. */
const checkStatuses = Effect.fnUntraced(function* (client: Client) {
  const members = yield* untilKnown(client, client.encryptionSurvey)
  if (members.some(({ status }) => status !== undefined && status.phase > 0)) return {}
  const nodes = members
    .filter(({ status }) => status?.hasKek === false)
    .map(({ nodeName }) => ({ nodeName, reason: { _tag: "EncryptionOff" } as const }))
  if (nodes.length > 0) return yield* new CapabilityCheckFailed({ nodes })
  return { uncheckedKeks: members.map(({ nodeName }) => nodeName) }
})
