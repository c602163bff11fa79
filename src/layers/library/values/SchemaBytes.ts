/**
 * Encodes values as UTF-8 JSON, using the JSON codec of their schema.
 *
 * The format is plain JSON, so JSON written without this module can be decoded too. `Schema.toCodecJson`
 * defines the form of types that JSON lacks, such as bytes, dates and maps. Equal values encode to the same
 * bytes on every replica, provided their properties are in the same order.
 *
 * The output of `encodeChecked` can always be decoded by the same schema. Strings round-trip unchanged. A
 * decoding error never contains any part of a value. Proof: `test/layers/library/values/SchemaBytes.test.ts`.
 */

import * as Exit from "effect/Exit"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import type * as SchemaAST from "effect/SchemaAST"
import type * as SchemaIssue from "effect/SchemaIssue"
import { Malformed } from "../../../domain/base/bytes/Errors.ts"
import * as OptionArguments from "../../base/calls/OptionArguments.ts"
import * as PendingWork from "./PendingWork.ts"
import * as Text from "./Text.ts"

/** A schema whose values can be stored. It requires no services, and can decode what it encodes. */
export type StorableSchema<A> = Schema.Codec<A, unknown>

export interface SchemaBytes<A> {
  /** Throws `SchemaError` if the schema rejects the value. */
  readonly encode: (value: A) => Uint8Array
  /** Encodes the value, and checks that the bytes can be decoded again. */
  readonly encodeChecked: (value: A) => Result.Result<Uint8Array, Schema.SchemaError>
  /**
   * Like `encodeChecked`, but also refuses a promise, a generator or an Effect. Never use it in `apply`,
   * where a refusal would halt the node at an entry that an earlier release has applied.
   */
  readonly encodeInput: (value: A) => Result.Result<Uint8Array, Schema.SchemaError>
  /** Decodes the bytes. `key` is the key under which they are stored, and is used only in the error. */
  readonly decode: (bytes: Uint8Array, key?: string) => Result.Result<A, Malformed>
  /**
   * Like `decode`, but throws {@link Malformed}, for use in state machines. The error omits the stored key,
   * because the key may be secret and the node logs the error.
   */
  readonly decodeOrThrow: (bytes: Uint8Array) => A
}

/** Throws a `TypeError` that names the first option that is not a schema. */
export function requireSchemas(options: Readonly<Record<string, unknown>>): void {
  for (const [name, schema] of Object.entries(options)) {
    if (Schema.isSchema(schema)) continue
    throw OptionArguments.refusal(
      `\`${name}\` must be a schema, such as Schema.Struct({ … }), not ${OptionArguments.typeOf(schema)}`
    )
  }
}

/** Creates the codec of a schema. `format` names the data in errors, for example "ledger request". */
export function make<A>(schema: StorableSchema<A>, format: string): SchemaBytes<A> {
  const json = Schema.fromJsonString(Schema.toCodecJson(schema))
  const encodeText = Schema.encodeResult(json)
  const decodeText = Schema.decodeUnknownResult(json)

  const roundTrip = (value: A) =>
    Result.flatMap(encodeText(value), (text) =>
      Result.map(decodeText(text), (result) => ({ bytes: Buffer.from(text), result }))
    )
  const encode = (value: A) => Result.map(encodeText(value), (text) => Buffer.from(text))
  const decode = (bytes: Uint8Array, key?: string) => decodeWith(bytes, { format, key }, decodeText)
  return {
    encode: (value) => Result.getOrThrow(encode(value)),
    encodeChecked: (value) => Result.map(roundTrip(value), ({ bytes }) => bytes),
    encodeInput: (input) =>
      Result.map(refusingWork(schema, input, roundTrip(input)), ({ bytes }) => bytes),
    decode,
    decodeOrThrow: (bytes) => Result.getOrThrow(decode(bytes))
  }
}

/** Decodes UTF-8 text with `decodeText`, and keeps the text out of the error. */
export const decodeWith = <A>(
  bytes: Uint8Array,
  { format, key }: { readonly format: string; readonly key: string | undefined },
  decodeText: (text: string) => Result.Result<A, Schema.SchemaError>
): Result.Result<A, Malformed> =>
  Text.decode(bytes, format).pipe(
    Result.flatMap(decodeText),
    Result.mapError((error) => {
      const path = error instanceof Malformed ? "$" : pathOf(error.issue)
      const location = key === undefined ? { path } : { key, path }
      return new Malformed({ format, reason: "unknownTag", offset: 0, ...location })
    })
  )

/** Fails if `input` holds a promise, a generator or an Effect that is lost on the way to `result`. */
export function refusingWork<A, Encoded extends { readonly result: A }>(
  schema: StorableSchema<A>,
  input: A,
  encoded: Result.Result<Encoded, Schema.SchemaError>
): Result.Result<Encoded, Schema.SchemaError> {
  const work = Result.match(encoded, {
    onSuccess: ({ result }) =>
      PendingWork.find({ input, stored: result }, (value) => Schema.is(schema)(value)),
    // The schema may expect an `Exit`, and reject only its content.
    onFailure: () => (Exit.isExit(input) ? undefined : PendingWork.describe(input))
  })
  return work === undefined
    ? encoded
    : Result.fail(Text.schemaErrorOf(`a value must not be or contain ${work}`))
}

/**
 * Formats the path to the first issue, for example `$.lines[2].amount`. The path never reveals stored data.
 * The keys of a `Schema.Record` count as data, so they appear as `*`.
 */
function pathOf(root: SchemaIssue.Issue): string {
  let path = "$"
  let parent: SchemaAST.AST | undefined
  let issue: SchemaIssue.Issue | undefined = root
  while (issue !== undefined) {
    if (issue._tag === "Composite") parent = issue.ast
    if (issue._tag === "Pointer") path += issue.path.map((key) => stepOf(parent, key)).join("")
    issue = innerOf(issue)
  }
  return path
}

function innerOf(issue: SchemaIssue.Issue): SchemaIssue.Issue | undefined {
  if ("issues" in issue) return issue.issues[0]
  return "issue" in issue ? issue.issue : undefined
}

function stepOf(parent: SchemaAST.AST | undefined, key: PropertyKey): string {
  if (parent?._tag === "Arrays" && typeof key === "number") return `[${key}]`
  const isDeclared =
    parent?._tag === "Objects" && parent.propertySignatures.some(({ name }) => name === key)
  return isDeclared ? `.${String(key)}` : ".*"
}
