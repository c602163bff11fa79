/**
 * The JSON form of a transaction, which is the input of `kv txn` (SPEC §7). People and scripts write it.
 *
 * Parsing is strict: unknown, conflicting and missing fields are rejected. An error includes the line and the
 * path of the field, but never quotes a key or value. Proof: `TxnDescription.test.ts`.
 *
 * Shape: `{"compare":[…],"then":[…],"else":[…]}`; each list is optional.
 * - A compare is a key and one of `"exists":true|false`, `"revision":{OPERATOR:number}`,
 *   `"value":{OPERATOR:text}` and `"valueBase64":{OPERATOR:base64}`.
 * - OPERATOR is `equal`, `notEqual`, `less` or `greater`.
 * - An operation is one of `{"put":{key, value}}`, `{"delete":{key}}` and `{"get":{key}}`.
 * - A put can also have one of `"lease":id`, `"ttlSeconds":number` and `"expiresAt":unixMillis`.
 * - A key is `"key":text` or `"keyBase64":base64`. A value is `"value":text` or `"valueBase64":base64`.
 */
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import { LeaseId, Revision } from "../../Ids.ts"
import type { StoredValue } from "../machine/ValueStore.ts"
import { TxnDescriptionInvalid } from "./Errors.ts"
import * as JsonBytes from "./JsonBytes.ts"
import * as JsonSource from "./JsonSource.ts"
import type { AnyOperation, Compare, Operator, Txn } from "./Txn.ts"

/** Requires exactly one of these properties. */
const oneOf = <Name extends string>(...names: ReadonlyArray<Name>) =>
  Schema.makeFilter(
    (fields: { readonly [name in Name]?: unknown }) =>
      names.filter((name) => fields[name] !== undefined).length === 1 ||
      `Expected exactly one of ${names.join(", ")}`
  )

const { bytesOf, keyFields, valueFields } = JsonBytes
const hasKey = oneOf("key", "keyBase64")

const OnKey = Schema.Struct(keyFields).check(hasKey)
/** The fields of a put that end the life of its key. */
export const Lifetime = Schema.Struct({
  lease: Schema.optionalKey(LeaseId),
  ttlSeconds: Schema.optionalKey(Schema.Finite),
  expiresAt: Schema.optionalKey(Schema.Finite)
})
export const hasOneLifetime = Schema.makeFilter(
  ({ expiresAt, lease, ttlSeconds }: typeof Lifetime.Type) =>
    [expiresAt, lease, ttlSeconds].filter((field) => field !== undefined).length <= 1 ||
    "Expected at most one of lease, ttlSeconds, expiresAt"
)
const WithValue = Schema.Struct({ ...keyFields, ...valueFields, ...Lifetime.fields }).check(
  hasKey,
  oneOf("value", "valueBase64"),
  hasOneLifetime
)

export function putOf(
  key: Uint8Array,
  value: Uint8Array,
  { expiresAt, lease, ttlSeconds }: typeof Lifetime.Type
): AnyOperation {
  if (expiresAt !== undefined) return { _tag: "ExpiringPut", key, value, expiry: { expiresAt } }
  if (ttlSeconds === undefined) return { _tag: "Put", key, value, ...(lease && { lease }) }
  return { _tag: "ExpiringPut", key, value, expiry: { ttlMillis: Math.round(1_000 * ttlSeconds) } }
}

/** Returns the JSON fields for the lease or the deadline of a key, if it has either. */
export const lifetimeOf = ({
  expiresAt,
  lease
}: Pick<StoredValue, "expiresAt" | "lease">): Omit<typeof Lifetime.Type, "ttlSeconds"> => ({
  ...(lease && { lease }),
  ...(expiresAt !== undefined && { expiresAt })
})

const Relation = <S extends Schema.Top>(operand: S) =>
  Schema.Struct({
    equal: Schema.optionalKey(operand),
    notEqual: Schema.optionalKey(operand),
    less: Schema.optionalKey(operand),
    greater: Schema.optionalKey(operand)
  }).check(oneOf("equal", "notEqual", "less", "greater"))

const DescribedCompare = Schema.Struct({
  ...keyFields,
  exists: Schema.optionalKey(Schema.Boolean),
  revision: Schema.optionalKey(Relation(Revision)),
  value: Schema.optionalKey(Relation(JsonBytes.Text)),
  valueBase64: Schema.optionalKey(Relation(JsonBytes.Base64))
}).check(hasKey, oneOf("exists", "revision", "value", "valueBase64"))

const DescribedOperation = Schema.Struct({
  put: Schema.optionalKey(WithValue),
  delete: Schema.optionalKey(OnKey),
  get: Schema.optionalKey(OnKey)
}).check(oneOf("put", "delete", "get"))

export const Description = Schema.Struct({
  compare: Schema.optionalKey(Schema.Array(DescribedCompare)),
  // biome-ignore lint/suspicious/noThenProperty: the format names this field; nothing awaits this object
  then: Schema.optionalKey(Schema.Array(DescribedOperation)),
  else: Schema.optionalKey(Schema.Array(DescribedOperation))
})

const decodeJson = Schema.decodeUnknownResult(Schema.fromJsonString(Schema.Unknown))
const decode = Schema.decodeUnknownResult(Description, { onExcessProperty: "error" })

/**
 * Parses the JSON form of a transaction. Size limits are checked later, when the transaction is submitted.
 */
export function parse(json: string): Result.Result<Txn, TxnDescriptionInvalid> {
  const refuse = (offset: number, path: string, reason: string) =>
    Result.fail(new TxnDescriptionInvalid({ line: JsonSource.lineAt(json, offset), path, reason }))
  if (json.trim() === "") return refuse(0, "syntax", "the input is empty")
  const content = decodeJson(json)
  if (Result.isFailure(content)) {
    const reason =
      "not JSON; look for a comment, or a wrong comma, quote or bracket, here or just before"
    return refuse(JsonSource.syntaxErrorAt(json), "syntax", reason)
  }
  const repeatAt = JsonSource.repeatedFieldAt(json)
  if (repeatAt !== undefined)
    return refuse(repeatAt, "syntax", "an object has the same field twice")
  const description = decode(content.success)
  if (Result.isFailure(description)) {
    const { path, reason, steps } = JsonBytes.problemOf(description.failure.issue)
    return refuse(JsonSource.offsetOf(json, steps), path, reason ?? "not a transaction")
  }
  return Result.succeed(txnOf(description.success))
}

export const txnOf = ({
  compare = [],
  then: onSuccess = [],
  else: onFailure = []
}: typeof Description.Type): Txn => ({
  _tag: "Txn",
  compares: compare.map(compareOf),
  onSuccess: onSuccess.map(operationOf),
  onFailure: onFailure.map(operationOf)
})

type Outcome<Found> =
  | { readonly _tag: "Written" | "NotFound" }
  | { readonly _tag: "Deleted"; readonly deleted: boolean }
  | { readonly _tag: "Found"; readonly found: Found }

/**
 * Returns the JSON form of an operation's result, such as `{ put: {} }`. For a `get` that found its key,
 * `describe` formats the value.
 */
export const resultOf = <Found, Described extends object>(
  result: Outcome<Found>,
  describe: (value: Found) => Described
) => {
  switch (result._tag) {
    case "Written":
      return { put: {} }
    case "Deleted":
      return { delete: { deleted: result.deleted } }
    case "Found":
      return { get: { found: true as const, ...describe(result.found) } }
    case "NotFound":
      return { get: { found: false as const } }
  }
}

function compareOf(description: typeof DescribedCompare.Type): Compare {
  const key = bytesOf(description.key, description.keyBase64)
  const { exists, revision, value, valueBase64 } = description
  if (exists !== undefined) return { _tag: "Exists", key, exists }
  if (revision !== undefined) {
    const [operator, operand] = relationOf(revision)
    return { _tag: "Revision", key, operator, revision: operand }
  }
  const [operator, operand] = relationOf<string | Uint8Array>(value ?? valueBase64 ?? {})
  const bytes = typeof operand === "string" ? new TextEncoder().encode(operand) : operand
  return { _tag: "Value", key, operator, value: bytes }
}

/** Returns the operator and its operand. The schema guarantees that there is exactly one operator. */
const relationOf = <A>(relation: { readonly [operator in Operator]?: A }) =>
  Object.entries(relation)[0] as [Operator, A]

function operationOf(description: typeof DescribedOperation.Type): AnyOperation {
  const { delete: deletion, get, put } = description
  const { key, keyBase64 } = put ?? deletion ?? get ?? {}
  const keyBytes = bytesOf(key, keyBase64)
  if (put !== undefined) return putOf(keyBytes, bytesOf(put.value, put.valueBase64), put)
  return { _tag: deletion === undefined ? "Get" : "Delete", key: keyBytes }
}
