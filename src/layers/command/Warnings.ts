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
  Effect.flatMap(RestartFindings.survey(client), (answers) =>
    print(RestartFindings.linesOf(answers))
  )

/** Warns before a single step of an encryption, where `encryption enable` would refuse. */
export const beforeStep = Effect.fnUntraced(function* (client: Client): Effect.fn.Return<void> {
  const answers = yield* RestartFindings.survey(client)
  yield* print(RestartFindings.linesOf(answers))
  // A measurement reads every row, so a cluster without a quota is spared it.
  if (answers.statuses.every(({ quotaBytes }) => quotaBytes === undefined)) return
  const warnings = yield* Effect.match(Progress.untilAnswered(RoomCheck.measure(client)), {
    onSuccess: RoomCheck.warningsOf,
    onFailure: ({ message }) => [`the quota was not checked: ${message}`]
  })
  yield* print(warnings)
})
