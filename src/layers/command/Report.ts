/**
 * `sealog report`: what somebody needs who looks into a fault, in one file. Proof:
 * `test/e2e/Report.test.ts`.
 */
import { existsSync } from "node:fs"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { version } from "../../domain/Version.ts"
import * as NewFile from "../operations/NewFile.ts"
import * as SystemReason from "../operations/SystemReason.ts"
import * as FaultReportLive from "../telemetry/FaultReportLive.ts"
import * as Client from "./Client.ts"
import * as Failure from "./Failure.ts"
import * as Flags from "./Flags.ts"
import * as Output from "./Output.ts"

export class ReportNotWritten extends Data.TaggedError("ReportNotWritten")<{
  readonly path: string
  readonly cause: Error
}> {
  override get message() {
    return `the report could not be written to ${this.path}, which must not exist: ${SystemReason.of(this.cause)}`
  }
}

/** What the node that is asked says, or why it does not; a report of a fault is made when something fails. */
const asked = Effect.fnUntraced(function* (given: Client.Given) {
  const client = yield* Client.connect(given)
  const orWhyNot = <A, E>(answer: Effect.Effect<A, E>) =>
    Effect.catch(answer, (failure) => Effect.succeed(Failure.jsonOf(failure)))
  return yield* Effect.all({
    status: orWhyNot(client.status),
    others: orWhyNot(client.statusSurvey),
    members: orWhyNot(client.members),
    encryption: orWhyNot(client.encryptionSurvey),
    node: orWhyNot(client.nodeReport)
  })
})

export const command = Command.make(
  "report",
  {
    ...Client.flags,
    directory: Flag.optional(Flags.dataDirectory).pipe(
      Flag.withDescription("Of a node that does not run: what files it has")
    ),
    out: Flags.newFile
  },
  Effect.fnUntraced(function* ({ directory, out: path, ...given }) {
    const node = yield* Effect.catch(asked(given), (failure) =>
      Effect.succeed({ unanswered: Failure.jsonOf(failure) })
    )
    const files = Option.match(Option.filter(directory, existsSync), {
      onNone: () => ({}),
      onSome: (found) => ({ files: FaultReportLive.filesIn(found) })
    })
    const own = { softwareVersion: version, runtime: FaultReportLive.runtime() }
    const report = { madeAt: new Date().toISOString(), command: own, ...node, ...files }
    yield* Effect.mapError(
      NewFile.write(path, (write) =>
        write(Buffer.from(`${JSON.stringify(report, undefined, 2)}\n`))
      ),
      (cause) => new ReportNotWritten({ path, cause })
    )
    yield* Output.answer({
      json: { out: path, isAnswered: !("unanswered" in node) },
      text: `${path} has what the node says of itself${"unanswered" in node ? "; it did not answer" : ""}. No key or value of the store is in it; names of nodes and clients, and addresses, are`
    })
  }, Effect.scoped)
).pipe(Command.withDescription("Collect what a report of a fault needs, without secrets"))
