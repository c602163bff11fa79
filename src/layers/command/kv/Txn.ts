/**
 * `sealog kv txn` evaluates comparisons and runs one of two branches, as one request (SPEC §7).
 *
 * If a comparison is false, the result is printed as usual but the exit code is 1. A script can therefore use
 * `if sealog kv txn …`. Proof: `test/e2e/KvRange.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as TextLines from "../../../domain/base/bytes/TextLines.ts"
import * as Limits from "../../../domain/Limits.ts"
import type { OperationResult } from "../../../domain/server/api/KvApi.ts"
import * as TxnDescription from "../../../domain/store/kv/TxnDescription.ts"
import * as ExpiringWrites from "../../base/calls/ExpiringWrites.ts"
import * as PathText from "../../base/runtime/PathText.ts"
import * as InputFile from "../../procedures/InputFile.ts"
import * as SystemReason from "../../procedures/SystemReason.ts"
import * as Client from "../Client.ts"
import { AnswerIsNo } from "../Failure.ts"
import * as Flags from "../Flags.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"

class DescriptionReadFailure extends Data.TaggedError("DescriptionReadFailure")<{
  readonly from: string
  readonly cause: Error
}> {
  override get message() {
    return `the transaction could not be read from ${this.from} (${SystemReason.of(this.cause)})`
  }
}

class DescriptionTooLarge extends Data.TaggedError("DescriptionTooLarge")<{
  readonly bytesMax: number
}> {
  override get message() {
    return `the transaction's JSON exceeds the limit of ${this.bytesMax} bytes; split it into several transactions`
  }
}

/** The size limit of the JSON input. It is large enough for any request, even with base64 values. */
const descriptionBytesMax = 2 * Limits.requestBytesMax

const description = Effect.fnUntraced(function* (path: string | undefined) {
  const toFailure = (cause: Error) =>
    new DescriptionReadFailure({ from: PathText.of(path ?? "stdin"), cause })
  const input = yield* Effect.mapError(InputFile.open(path), toFailure)
  const bytes = yield* Effect.mapError(InputFile.readAll(input, descriptionBytesMax), toFailure)
  if (bytes === undefined) return yield* new DescriptionTooLarge({ bytesMax: descriptionBytesMax })
  const text = yield* Effect.fromResult(TextLines.decode(bytes))
  return yield* Effect.fromResult(TxnDescription.parse(text))
})

const lineOf = (result: typeof OperationResult.Type) => {
  switch (result._tag) {
    case "Written":
      return "put"
    case "Deleted":
      return result.deleted ? "deleted" : "no such key, nothing deleted"
    case "Found":
      return Output.printable(result.found.value)
    case "NotFound":
      return "not found"
  }
}

const shape = `{"compare":[{"key":"a","exists":true},{"key":"b","revision":{"equal":3}},{"key":"c","value":{"equal":"x"}}],"then":[{"put":{"key":"a","value":"1"}},{"delete":{"key":"b"}},{"get":{"key":"c"}}],"else":[]}`

export const command = Command.make(
  "txn",
  {
    ...Client.flags,
    file: Flags.optionalText("file", "FILE", "JSON that describes the transaction. Default: stdin")
  },
  Effect.fnUntraced(function* ({ file, ...flags }) {
    const { compares, onFailure, onSuccess } = yield* description(file)
    const client = yield* Client.connectToWrite(flags)
    const outcome = yield* Progress.untilAnswered(
      ExpiringWrites.txn(client, { compares, onSuccess, onFailure })
    )
    const { results, revision, succeeded } = outcome
    yield* Output.answer({
      json: {
        succeeded,
        revision,
        results: results.map((result) => TxnDescription.resultOf(result, Output.found))
      },
      text: [
        `${succeeded ? "the compares held" : "the compares did not hold"}, revision ${revision}`,
        ...results.map(lineOf)
      ].join("\n")
    })
    if (!succeeded) return yield* new AnswerIsNo()
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    `Check a list of conditions, then atomically run one of two lists of operations. Exits with 1 if a condition does not hold. Input format: ${shape}. Operators: equal, notEqual, less, greater. For binary data, use keyBase64 and valueBase64. A put can have "lease", "ttlSeconds" or "expiresAt". The lists "compare", "then" and "else" are optional`
  )
)
