/**
 * `sealog kv export|import`: all keys out of one cluster and into another, the only way back from
 * encryption (SPEC §2).
 *
 * An export is plaintext: a file of one is for its owner only. Proof: `test/e2e/KvTransfer.test.ts`.
 */
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { ExportSummary } from "../../../domain/kv/ExportFormat.ts"
import * as InputFile from "../../operations/InputFile.ts"
import * as KvExport from "../../operations/KvExport.ts"
import * as KvImport from "../../operations/KvImport.ts"
import * as Client from "../Client.ts"
import * as Flags from "../Flags.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"

const textOf = ({ count, firstRevision, lastRevision }: ExportSummary) =>
  firstRevision === lastRevision
    ? `exported ${count} keys, as they were at revision ${lastRevision}`
    : `exported ${count} keys while revisions ${firstRevision + 1} to ${lastRevision} were written: what those wrote may be in it or not; stop the writers and export again for one moment`

export const exportation = Command.make(
  "export",
  {
    ...Client.flags,
    stale: Flags.stale,
    out: Flag.String("out").pipe(
      Flag.withMetavar("FILE"),
      Flag.withDescription("File to create; must not exist. Default: stdout"),
      Flag.optional
    )
  },
  Effect.fnUntraced(function* (given) {
    const client = yield* Client.connect(given)
    const { stale } = given
    const told = (summary: ExportSummary) =>
      stale ? `${textOf(summary)}; as this node has them, which may lag behind` : textOf(summary)
    const source: KvExport.Source = {
      range: (page) => client.range({ ...page, stale }),
      keyCount: Effect.map(client.status, ({ keyCount }) => keyCount)
    }
    const out = Option.getOrUndefined(given.out)
    if (out === undefined || out === "-") {
      const summary = yield* Progress.metered(KvExport.toWriter(source, "stdout", Output.part))
      // stdout is the export, and its last line says the same.
      return yield* Output.complain(told(summary))
    }
    const summary = yield* Progress.metered(KvExport.toFile(source, out))
    yield* Output.answer({
      json: { out, ...summary },
      text: `${told(summary)}, to ${out}`
    })
  }, Effect.scoped)
).pipe(Command.withDescription("Write all keys and values, in plaintext, as JSON lines"))

class TwoInputs extends Data.TaggedError("TwoInputs") {
  override get message() {
    return "--in was given, and another file beside it; import one after the other"
  }
}

export const importation = Command.make(
  "import",
  {
    ...Client.flags,
    file: Argument.String("FILE").pipe(
      Argument.withDescription("The same as --in FILE"),
      Argument.optional
    ),
    from: Flag.String("in").pipe(
      Flag.withMetavar("FILE"),
      Flag.withDescription(
        "What to import; a file is checked as a whole before anything is written. Default: stdin"
      ),
      Flag.optional
    ),
    format: Flag.Literals("format", ["export", "jsonl"]).pipe(
      Flag.withDescription(
        `export: what kv export wrote; jsonl: lines of your own, {"key":"…","value":"…"}, with keyBase64 and valueBase64 for bytes`
      ),
      Flag.withDefault("export" as const)
    )
  },
  Effect.fnUntraced(function* ({ file, ...given }) {
    const client = yield* Client.connectToWrite(given)
    if (Option.isSome(given.from) && Option.isSome(file)) return yield* new TwoInputs()
    const path = Option.getOrUndefined(Option.orElse(given.from, () => file))
    const input = yield* Effect.mapError(
      InputFile.open(path),
      KvImport.readFailure(path ?? "stdin")
    )
    const imported = yield* Progress.followReading(
      KvImport.make(client, input, KvImport.formats[given.format])
    )
    yield* Output.answer({
      json: imported,
      text: `imported ${imported.count} keys, revision ${imported.revision}`
    })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Write the keys of an export, or of your own data; keys that it does not name stay as they are"
  )
)
