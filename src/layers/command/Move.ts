/**
 * Defines `sealog log move`. The implementation, `LogMove`, is imported only when the command runs.
 *
 * Proof: `test/e2e/DatabaseMove.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as DatabaseFlags from "./DatabaseFlags.ts"
import * as Flags from "./Flags.ts"
import * as KekSource from "./KekSource.ts"
import * as Output from "./Output.ts"
import * as ConfigFile from "./serve/ConfigFile.ts"

export const command = Command.make(
  "move",
  {
    directory: Flags.dataDirectory,
    nodeName: Flags.nodeName.pipe(
      Flag.withDescription("Name of the node. If you pass it, the directory must be that node's"),
      Flags.given
    ),
    database: DatabaseFlags.database,
    ...DatabaseFlags.others,
    ...KekSource.flags
  },
  Effect.fnUntraced(function* (options) {
    yield* DatabaseFlags.withholdUrl
    yield* ConfigFile.requireComplete(options)
    const { move } = yield* Effect.promise(() => import("./LogMove.ts"))
    const { wasAlready } = yield* move(options)
    const log = DatabaseFlags.logOf(options)
    yield* Output.answer({
      json: { log, wasAlready },
      text: `the log ${wasAlready ? "was already" : "is now"} in the database, under the name ${log}\nstart \`sealog serve\` with the same database flags; keep ${options.directory} until the service reads your keys, and \`sealog snapshot verify\` accepts a new backup`
    })
  })
).pipe(
  Command.withDescription(
    "Move the log of a stopped single node into a database; safe to run again. With a KEK, the log must be encrypted"
  )
)
