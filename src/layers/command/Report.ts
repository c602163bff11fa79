/**
 * `sealog report`: collects the diagnostics for a bug report in one file.
 * Proof: `test/e2e/Report.test.ts`.
 */

import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import { DataDirectoryFailure } from "../../domain/storage/Errors.ts"
import { version } from "../../domain/Version.ts"
import * as FaultReportLive from "../base/telemetry/FaultReportLive.ts"
import * as NewFile from "../procedures/NewFile.ts"
import * as Client from "./Client.ts"
import * as Failure from "./Failure.ts"
import * as Flags from "./Flags.ts"
import * as Output from "./Output.ts"

export class ReportNotWritten extends Failure.ofNewFile("ReportNotWritten", "report") {}

/**
 * Collects the node's diagnostics. If a request to the node fails, the error goes into the report and the
 * command continues. `sealog report` must work even when the node is broken.
 */
const queryNode = Effect.fnUntraced(function* (options: Client.ConnectionFlags) {
  const client = yield* Client.connect(options)
  const orError = <A, E>(answer: Effect.Effect<A, E>) =>
    Effect.catch(answer, (failure) => Effect.succeed(Failure.jsonOf(failure)))
  return yield* Effect.all({
    status: orError(client.call("AdminStatus")),
    others: orError(client.call("StatusSurvey")),
    members: orError(client.call("MemberList")),
    encryption: orError(client.call("EncryptionSurvey")),
    node: orError(client.call("NodeReport"))
  })
})

/** A report without the files is still of use, so a failure is only a warning. */
const listFiles = (directory: string) =>
  Effect.try({
    try: () => ({ files: FaultReportLive.filesIn(directory) }),
    catch: (cause) => new DataDirectoryFailure({ directory, operation: "list the files", cause })
  }).pipe(Effect.catch(({ message }) => Effect.as(Output.complain(`warning: ${message}`), {})))

export const command = Command.make(
  "report",
  {
    ...Client.flags,
    directory: Flags.given(Flags.dataDirectory).pipe(
      Flag.withDescription("Data directory of a stopped node; the report lists its files")
    ),
    out: Flags.newFile
  },
  Effect.fnUntraced(function* ({ directory, out: path, ...options }) {
    const node = yield* Effect.catch(queryNode(options), (failure) =>
      Effect.succeed({ unanswered: Failure.jsonOf(failure) })
    )
    const files = directory === undefined ? {} : yield* listFiles(directory)
    const commandInfo = { softwareVersion: version, runtime: FaultReportLive.runtime() }
    const report = { madeAt: new Date().toISOString(), command: commandInfo, ...node, ...files }
    yield* Effect.mapError(
      NewFile.write(path, (write) =>
        write(Buffer.from(`${JSON.stringify(report, undefined, 2)}\n`))
      ),
      (cause) => new ReportNotWritten({ path, cause })
    )
    yield* Output.answer({
      json: { out: path, isAnswered: !("unanswered" in node) },
      text: `wrote the report to ${path}${"unanswered" in node ? "; the node did not answer" : ""}. The report contains addresses and the names of nodes and clients, but no keys or values of the store`
    })
  }, Effect.scoped)
).pipe(Command.withDescription("Collect diagnostics for a bug report, without secrets"))
