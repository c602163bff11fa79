/**
 * Encodes the records of a view as `SchemaBytes` does, and loses no part of them.
 *
 * A value that JSON would change is refused. A union prefers the member that knows the most of a record. A
 * change keeps the stored fields that the schema does not know. A state machine must use none of this,
 * because its codec is part of `apply`.
 * Proof: `test/layers/library/values/RecordBytes.test.ts`, `UnknownFields.test.ts`.
 */
import { isDeepStrictEqual } from "node:util"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Redacted from "effect/Redacted"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import * as SchemaAST from "effect/SchemaAST"
import type { Malformed } from "../../../domain/base/bytes/Errors.ts"
import { typeOf } from "../../base/calls/OptionArguments.ts"
import * as CopyMark from "./CopyMark.ts"
import * as CopyTrace from "./CopyTrace.ts"
import * as JsonShape from "./JsonShape.ts"
import type { Replacement } from "./KvModify.ts"
import * as PendingWork from "./PendingWork.ts"
import * as RecordObjects from "./RecordObjects.ts"
import * as SchemaBytes from "./SchemaBytes.ts"
import * as Text from "./Text.ts"
import * as UnknownFields from "./UnknownFields.ts"

type Parsed<A> = Result.Result<A, Schema.SchemaError>

export type ModifyFailure = Malformed | Schema.SchemaError | UnknownFields.FieldOwnerUnclear

export interface RecordBytes<A> extends Pick<SchemaBytes.SchemaBytes<A>, "decode"> {
  /** The `result` is the value that a read of the `bytes` returns. */
  readonly encode: (value: A) => Parsed<Replacement<A>>
  /** Encodes the result of `change`, which may run twice. `key` is used only in an error. */
  readonly modify: <E, R>(
    stored: { readonly key: string; readonly bytes: Uint8Array },
    change: (value: A) => Effect.Effect<A, E, R>,
    options: { readonly newObjects: boolean }
  ) => Effect.Effect<Replacement<A>, E | ModifyFailure, R>
}

/** The engine's own errors quote the data. */
const parse = (text: string): Parsed<unknown> =>
  Result.try({
    try: () => JSON.parse(text),
    catch: () => Text.schemaErrorOf("the text is not JSON")
  })
const stringify = (json: unknown): Parsed<string> =>
  Result.try({
    try: () => JSON.stringify(json),
    catch: () =>
      Text.schemaErrorOf("a value must not contain a cycle, or a bigint under Schema.Any")
  })
/** Returns a copy that the program cannot change, and in which no object occurs twice. */
const treeOf = (json: unknown): unknown => JSON.parse(JSON.stringify(json))
const strictly = { onExcessProperty: "error" } as const

export function make<A>(schema: SchemaBytes.StorableSchema<A>, format: string): RecordBytes<A> {
  const codec = Schema.toCodecJson(schema)
  const shape = SchemaAST.toEncoded(codec.ast)
  const encodeFirst = Schema.encodeResult(codec)
  const decodeFirst = Schema.decodeUnknownResult(codec)
  const mayOverlap = JsonShape.mayOverlap(shape)
  const mayPassThrough = JsonShape.mayPassThrough(shape)

  // Effect takes the first member of a union that accepts a value, and drops the fields of later members.
  const isBest = (input: unknown, first: Parsed<unknown>) =>
    !mayOverlap || Result.isFailure(first) || JsonShape.hasEveryField(input, first.success)
  const toJson = (value: A): Parsed<unknown> => {
    const first = encodeFirst(value)
    if (isBest(value, first)) return first
    const known = JsonShape.knownPartOf(SchemaAST.toType(schema.ast), value) as A
    return Result.orElse(encodeFirst(known, strictly), () => first)
  }
  const fromJson = (json: unknown): Parsed<A> => {
    const first = decodeFirst(json)
    if (isBest(json, first)) return first
    return Result.orElse(decodeFirst(JsonShape.knownPartOf(shape, json), strictly), () => first)
  }
  const fromText = (text: string) => Result.flatMap(parse(text), fromJson)

  const read = (bytes: Uint8Array, key?: string) =>
    SchemaBytes.decodeWith(bytes, { format, key }, (text) =>
      Result.flatMap(parse(text), (json) =>
        Result.map(fromJson(json), (value) => ({ text, json, value }))
      )
    )
  const replacementOf = (text: string) =>
    Result.map(fromText(text), (result) => ({ bytes: Buffer.from(text), result }))
  const encode = (value: A) => {
    const encoded = Result.flatMap(toJson(value), (json) =>
      Result.flatMap(stringify(json), (text) => {
        const stored = replacementOf(text)
        const result = Result.getOrUndefined(stored)?.result
        const loss = mayPassThrough ? lossOf(value, json, result) : undefined
        return loss === undefined
          ? Result.map(stored, ({ bytes, result }) => ({ bytes, result, json }))
          : Result.fail(Text.schemaErrorOf(`a value must not be or contain ${loss}`))
      })
    )
    return SchemaBytes.refusingWork(schema, value, encoded)
  }

  const modifyKnownPart = Effect.fnUntraced(function* <E, R>(
    { text, value }: { readonly text: string; readonly value: A },
    change: (value: A) => Effect.Effect<A, E, R>,
    areNew: boolean
  ) {
    // A schema may read a form that it cannot write. The stored JSON then stands in for that form.
    const known = Result.getOrElse(toJson(value), () =>
      JsonShape.knownPartOf(shape, JSON.parse(text))
    )
    const before = treeOf(known)
    const storedOf = (value: A) => RecordObjects.of(shape, { value, json: before }, text)
    const stored = storedOf(value)
    const result = yield* change(value)
    const json = treeOf((yield* Effect.fromResult(encode(result))).json)
    const objectsOf = (value: A) => RecordObjects.of(shape, { value, json })
    const next = objectsOf(result)
    let trace = CopyTrace.none
    if (UnknownFields.needsTrace(stored, next)) {
      const twin = yield* Effect.fromResult(fromText(text))
      const end = CopyTrace.begin(storedOf(twin))
      const values = [...stored, ...next].map(({ value }) => value)
      const again = yield* CopyMark.keptBy(values, Effect.exit(Effect.suspend(() => change(twin))))
      trace = end(next, Exit.isSuccess(again) ? objectsOf(again.value) : undefined)
    }
    const merged = yield* Effect.fromResult(UnknownFields.merge(stored, next, { areNew, trace }))
    const whole = JSON.stringify(json, (_, part: unknown) => merged.get(part) ?? part)
    return yield* Effect.fromResult(replacementOf(whole))
  })

  return {
    encode,
    decode: (bytes, key) => Result.map(read(bytes, key), ({ value }) => value),
    modify: ({ bytes, key }, change, { newObjects }) =>
      Effect.flatMap(Effect.fromResult(read(bytes, key)), ({ json, text, value }) =>
        JsonShape.hasEveryField(json, value) || JsonShape.knownPartOf(shape, json) === json
          ? Effect.flatMap(change(value), (next) => Effect.fromResult(encode(next)))
          : modifyKnownPart({ text, value }, change, newObjects)
      )
  }
}

function lossOf(value: unknown, json: unknown, result: unknown): string | undefined {
  const loss = lossIn(json)
  // The instance of a class without fields passes through, and still reads back.
  return loss === undefined || isDeepStrictEqual(value, result) ? emptiedIn(value, result) : loss
}

/**
 * Names the first part that `JSON.stringify` drops or changes, with its remedy. Only a schema that passes its
 * input through, such as `Schema.Any`, leaves one. An `undefined` field reads back as `undefined`.
 */
function lossIn(json: unknown): string | undefined {
  if (json === null || typeof json === "string" || typeof json === "boolean") return undefined
  if (Number.isFinite(json)) return undefined
  if (!isPlain(json)) {
    const name = typeof json === "number" ? `${json}` : typeOf(json)
    return (
      PendingWork.describe(json) ??
      `${Redacted.isRedacted(json) ? "Redacted" : name} where its schema allows only JSON; describe that field with a schema such as Schema.Redacted or Schema.Date, instead of Schema.Any`
    )
  }
  const isArray = Array.isArray(json)
  for (const part of isArray ? json : Object.values(json)) {
    const loss = part === undefined && !isArray ? undefined : lossIn(part)
    if (loss !== undefined) return loss
  }
  return undefined
}

/** Names the first container that reads back as a plain object. `Schema.Record` takes one for `{}`. */
function emptiedIn(value: unknown, result: unknown): string | undefined {
  if (!JsonShape.hasFields(value) || !JsonShape.hasFields(result)) return undefined
  if (Redacted.isRedacted(value) || [Map, Set, Date].some((kind) => value instanceof kind))
    return isPlain(result) ? lossIn(value) : undefined
  if (ArrayBuffer.isView(value)) return undefined
  for (const name in value) {
    const loss = emptiedIn(value[name], result[name])
    if (loss !== undefined) return loss
  }
  return undefined
}

/** An object from another realm has another `Object.prototype`. */
const isPlain = (value: unknown): value is object =>
  JsonShape.hasFields(value) &&
  typeof value.toJSON !== "function" &&
  (Array.isArray(value) || Object.getPrototypeOf(Object.getPrototypeOf(value) ?? value) === null)
