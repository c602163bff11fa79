/**
 * `sealog kv get`: a value as text, or byte for byte on stdout or in a file.
 *
 * What must never happen: something else printed in the place of a value, with exit code 0. Proof:
 * `test/e2e/KvBytes.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { FoundValue } from "../../../domain/api/KvApi.ts"
import * as NewFile from "../../operations/NewFile.ts"
import * as SystemReason from "../../operations/SystemReason.ts"
import * as Client from "../Client.ts"
import { AnswerIsNo } from "../Failure.ts"
import * as Flags from "../Flags.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"
import * as Key from "./Key.ts"

class ValueNotText extends Data.TaggedError("ValueNotText")<{ readonly bytes: number }> {
  override get message() {
    return `the value has ${this.bytes} bytes and is no text in UTF-8; have it byte for byte with --raw or --out FILE, or in base64 with --json`
  }
}

class TwoOutputs extends Data.TaggedError("TwoOutputs") {
  override get message() {
    return "--raw was given together with --out or --json; stdout has the value alone, or none of it"
  }
}

class ValueWriteFailure extends Data.TaggedError("ValueWriteFailure")<{
  readonly to: string
  readonly cause: Error
}> {
  override get message() {
    return `the value could not be written to ${this.to} (${SystemReason.of(this.cause)}); no file is ever overwritten, choose another path`
  }
}

type Found = typeof FoundValue.Type

/** The answer says where the value is, and not what. */
const toFile = Effect.fnUntraced(function* ({ value, ...revisions }: Found, path: string) {
  const failed = (cause: Error) => new ValueWriteFailure({ to: path, cause })
  yield* NewFile.write(path, (write) => write(value)).pipe(Effect.mapError(failed))
  yield* Output.answer({
    json: { found: true, out: path, bytes: value.length, ...revisions },
    text: `wrote ${value.length} bytes to ${path}`
  })
})

const toStdout = Effect.fnUntraced(function* (found: Found) {
  if (yield* Output.Json) {
    const json = { found: true, ...Output.found(found) }
    return yield* Output.line(JSON.stringify(json))
  }
  const text = Output.utf8(found.value)
  if (text === undefined) return yield* new ValueNotText({ bytes: found.value.length })
  return yield* Output.bytes(Buffer.from(`${text}\n`))
})

export const command = Command.make(
  "get",
  {
    key: Key.key,
    isBase64: Key.isBase64,
    ...Client.flags,
    stale: Flags.stale,
    raw: Flag.Boolean("raw").pipe(
      Flag.withOptionalValue("true"),
      Flag.withDescription("Print the value byte for byte, without a line end behind it"),
      Flag.withDefault(false)
    ),
    out: Flag.String("out").pipe(
      Flag.withMetavar("FILE"),
      Flag.withDescription(
        "File to create with the value, for its owner only; must not exist. - is --raw"
      ),
      Flag.optional
    )
  },
  Effect.fnUntraced(function* (given) {
    const out = Option.getOrUndefined(given.out)
    const isRaw = given.raw || out === "-"
    const isJson = yield* Output.Json
    if (isRaw && (isJson || (given.raw && out !== undefined))) return yield* new TwoOutputs()
    const key = yield* Key.bytesOf(given.key, given.isBase64)
    const client = yield* Client.connect(given)
    const found = yield* Progress.untilAnswered(client.get(key, { stale: given.stale }))
    if (found !== undefined) {
      if (isRaw) return yield* Output.bytes(found.value)
      return yield* out === undefined ? toStdout(found) : toFile(found, out)
    }
    if (isJson) yield* Output.line(JSON.stringify({ found: false }))
    else yield* Output.complain(`key ${JSON.stringify(given.key)} not found`)
    return yield* new AnswerIsNo()
  }, Effect.scoped)
).pipe(Command.withDescription("Print the value of a key; exit code 1 if there is none"))
