/**
 * Defines the command `sealog serve`. The implementation, `Serve`, is imported only when the command runs.
 * Other commands do not need the node's code, and start in a third of the time without it.
 *
 * Proof: `test/e2e/Serve.test.ts`.
 */

import * as CliError from "effect/cli/CliError"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as DatabaseFlags from "../DatabaseFlags.ts"
import { DatabaseRefused } from "../Failure.ts"
import { CommandProcess } from "../Process.ts"
import { flags, type Parsed, type ServeOptions } from "./Options.ts"

export const command = Command.make(
  "serve",
  flags,
  Effect.fnUntraced(
    function* (options) {
      const checked = yield* withPlace(options)
      yield* DatabaseFlags.withholdUrl
      const { serve } = yield* Effect.promise(() => import("./Serve.ts"))
      yield* serve(checked)
    },
    Effect.onInterrupt(() =>
      Effect.map(CommandProcess, (process) => {
        process.exitCode = 0
      })
    )
  )
).pipe(Command.withDescription("Run a node"))

/** Without `--database`, a missing flag is reported as the parser reports any required flag. */
function withPlace(
  flags: Parsed
): Effect.Effect<ServeOptions, CliError.ShowHelp | DatabaseRefused> {
  const { database, directory, nodeName } = flags
  if (database !== undefined) return Effect.succeed({ ...flags, database })
  const [flag] =
    Object.entries({
      "database-log": flags.databaseLog !== undefined,
      "database-password-file": flags.databasePasswordFile !== undefined,
      "accept-loss": flags.acceptedLoss !== undefined,
      "require-intact-log": flags.requiresIntactLog
    }).find(([, isGiven]) => isGiven) ?? []
  if (flag !== undefined) {
    const message = `--${flag} needs --database, or SEALOG_DATABASE`
    return Effect.fail(new DatabaseRefused({ message }))
  }
  if (directory !== undefined && nodeName !== undefined) {
    return Effect.succeed({ ...flags, database, directory, nodeName })
  }
  const option = directory === undefined ? "data-dir" : "name"
  const errors = [new CliError.MissingOption({ option })]
  return Effect.fail(new CliError.ShowHelp({ commandPath: ["sealog", "serve"], errors }))
}
