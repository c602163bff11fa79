/**
 * `sealog kv get`: prints a value as text, or writes its exact bytes to stdout or a file.
 *
 * If the value cannot be printed as text, the command fails instead of printing a placeholder.
 * Proof: `test/e2e/KvBytes.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import type { FoundValue } from "../../../domain/server/api/KvApi.ts"
import * as TxnDescription from "../../../domain/store/kv/TxnDescription.ts"
import * as NewFile from "../../procedures/NewFile.ts"
import * as SystemReason from "../../procedures/SystemReason.ts"
import * as Client from "../Client.ts"
import { AnswerIsNo } from "../Failure.ts"
import * as Flags from "../Flags.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"
import * as Key from "./Key.ts"

class ValueNotText extends Data.TaggedError("ValueNotText")<{ readonly bytes: number }> {
  override get message() {
    return `the value has ${this.bytes} bytes and is not UTF-8 text; pass --raw or --out FILE for the exact bytes, or --json for base64`
  }
}

class TwoOutputs extends Data.TaggedError("TwoOutputs") {
  override get message() {
    return "--raw cannot be combined with --out or --json, because it writes only the value to stdout"
  }
}

class ValueWriteFailure extends Data.TaggedError("ValueWriteFailure")<{
  readonly to: string
  readonly cause: Error
}> {
  override get message() {
    return `the value could not be written to ${this.to} (${SystemReason.of(this.cause)}); --out needs a writable path that does not exist yet`
  }
}

type Entry = typeof FoundValue.Type

/** Writes the value to a new file, and prints the file's path instead of the value. */
const toFile = Effect.fnUntraced(function* (entry: Entry, path: string) {
  const { createRevision, revision, value } = entry
  const toFailure = (cause: Error) => new ValueWriteFailure({ to: path, cause })
  yield* NewFile.write(path, (write) => write(value)).pipe(Effect.mapError(toFailure))
  yield* Output.answer({
    json: {
      found: true,
      out: path,
      bytes: value.length,
      revision,
      createRevision,
      ...TxnDescription.lifetimeOf(entry)
    },
    text: `wrote ${value.length} bytes to ${path}`
  })
})

const toStdout = Effect.fnUntraced(function* (entry: Entry) {
  if (yield* Output.Json) {
    const json = { found: true, ...Output.found(entry), ...TxnDescription.lifetimeOf(entry) }
    return yield* Output.line(JSON.stringify(json))
  }
  const text = Output.utf8(entry.value)
  if (text === undefined) return yield* new ValueNotText({ bytes: entry.value.length })
  return yield* Output.bytes(Buffer.from(`${text}\n`))
})

export const command = Command.make(
  "get",
  {
    key: Key.key,
    isBase64: Key.isBase64,
    ...Client.flags,
    stale: Flags.stale,
    raw: Flags.toggle("raw", "Print the exact bytes of the value, without a trailing newline"),
    out: Flags.optionalText(
      "out",
      "FILE",
      "Write the value to this new file, readable only by its owner. Pass - for stdout, like --raw"
    )
  },
  Effect.fnUntraced(function* (options) {
    const { out } = options
    const isRaw = options.raw || out === "-"
    const isJson = yield* Output.Json
    if (isRaw && (isJson || (options.raw && out !== undefined))) return yield* new TwoOutputs()
    const key = yield* Key.bytesOf(options.key, options.isBase64)
    const client = yield* Client.connect(options)
    const entry = yield* Progress.untilAnswered(
      client.get(key, { stale: options.stale, withExpiry: isJson })
    )
    if (entry !== undefined) {
      if (isRaw) return yield* Output.bytes(entry.value)
      return yield* out === undefined ? toStdout(entry) : toFile(entry, out)
    }
    if (isJson) yield* Output.line(JSON.stringify({ found: false }))
    else yield* Output.complain(`key ${JSON.stringify(options.key)} not found`)
    return yield* new AnswerIsNo()
  }, Effect.scoped)
).pipe(Command.withDescription("Print the value of a key; exit with 1 if the key does not exist"))
