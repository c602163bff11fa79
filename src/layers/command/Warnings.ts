/**
 * The warnings that a command prints about the cluster without stopping.
 *
 * Proof: `test/layers/client/RestartFindings.test.ts`, `test/layers/command/encryption/SingleSteps.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as RestartFindings from "../client/RestartFindings.ts"
import type { Client } from "../operations/ProcedureClient.ts"
import * as RoomCheck from "../operations/RoomCheck.ts"
import * as Output from "./Output.ts"
import * as Progress from "./Progress.ts"

/** Prints each warning on stderr, unless it is among `shown`. */
export const print = (
  warnings: ReadonlyArray<string>,
  shown: ReadonlyArray<string> = []
): Effect.Effect<void> =>
  Effect.forEach(
    warnings.filter((text) => !shown.includes(text)),
    (text) => Output.log(`warning: ${text}`),
    { discard: true }
  )

/** Warns of each member that would not survive its restart. */
export const ofRestarts = (client: Client): Effect.Effect<void> =>
  Effect.flatMap(RestartFindings.warningsOf(client), (warnings) => print(warnings))

/** Warns before a single step of an encryption, where `encryption enable` would refuse. */
export const beforeStep = Effect.fnUntraced(function* (client: Client): Effect.fn.Return<void> {
  // The step itself reports a node that fails, so the measurement is not retried.
  const ofQuotas = Effect.match(RoomCheck.measure({ ...client, deadlineMillis: 0 }), {
    onSuccess: RoomCheck.quotaWarningsOf,
    onFailure: () => []
  })
  const checks = Effect.all([RestartFindings.warningsOf(client), ofQuotas], { concurrency: 2 })
  yield* print((yield* Progress.untilAnswered(checks)).flat())
})
