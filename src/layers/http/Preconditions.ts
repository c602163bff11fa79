/**
 * Evaluates `If-Match` and `If-None-Match`. An entity tag is a revision in quotes, such as `"7"`.
 *
 * The condition of a write is checked in the same transaction as the write.
 * Proof: `test/layers/http/KvHttpRequests.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import type { Revision } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import type { Compare } from "../../domain/store/kv/Txn.ts"
import * as KvHttpApi from "./KvHttpApi.ts"

export interface Headers {
  readonly "if-match"?: string
  readonly "if-none-match"?: string
}

/** The revisions that a header lists. `undefined` means that the header is absent. */
type Tags = "*" | ReadonlyArray<Revision> | undefined

type Refusal = KvHttpApi.Refused | KvHttpApi.ConditionFalse

/** Each tag can become one compare of a transaction. */
const tagsMax = Limits.transactionOperationsMax / 2
const entityTag = /(W\/)?"([^"]*)"/g

export const isConditional = (headers: Headers): boolean =>
  headers["if-match"] !== undefined || headers["if-none-match"] !== undefined

const refuse = (message: string): Effect.Effect<never, KvHttpApi.ConditionFalse> =>
  Effect.fail(new KvHttpApi.ConditionFalse({ error: "PreconditionFailed", message }))

export const conditionFalse: Effect.Effect<never, KvHttpApi.ConditionFalse> = refuse(
  "the condition in If-Match or If-None-Match is false, so nothing was changed; read again to get the current ETag"
)

/** The gateway sends no weak tags. If a proxy has weakened them, a new read returns a weak tag again. */
function noMatch(headers: Headers): Effect.Effect<never, KvHttpApi.ConditionFalse> {
  const tags = [...(headers["if-match"] ?? "").matchAll(entityTag)]
  const [first] = tags
  if (first === undefined || tags.some(([, weak]) => weak === undefined)) return conditionFalse
  return refuse(
    `the weak tag ${first[0]} can never satisfy If-Match, so nothing was changed. A proxy weakens the ETag when it compresses a response; turn off its compression, or send the tag without W/`
  )
}

const etagOf = (revision: Revision) => ({ etag: `"${revision}"` })

/** Answers with an `ETag`. No schema encodes `json`, so it must be in its final form. */
export const tagged = (json: object, revision: Revision): HttpServerResponse.HttpServerResponse =>
  HttpServerResponse.jsonUnsafe(json, { headers: etagOf(revision) })

/** Answers a read with `json`, with 304 or with 412. */
export const answerRead = Effect.fnUntraced(function* (
  headers: Headers,
  revision: Revision,
  json: object
): Effect.fn.Return<HttpServerResponse.HttpServerResponse, Refusal> {
  const required = yield* tagsOf(headers, "if-match")
  const excluded = yield* tagsOf(headers, "if-none-match")
  const isListed = (tags: Tags) => tags === "*" || tags?.includes(revision)
  if (isListed(required) === false) return yield* noMatch(headers)
  return isListed(excluded)
    ? HttpServerResponse.empty({ status: 304, headers: etagOf(revision) })
    : tagged(json, revision)
})

/**
 * Returns the compares that guard a write. A transaction cannot express "one of these revisions", so
 * `readRevision` selects the revision if `If-Match` lists several.
 */
export const comparesOf = Effect.fnUntraced(function* <E>(
  headers: Headers,
  key: Uint8Array,
  readRevision: Effect.Effect<Revision | undefined, E>
): Effect.fn.Return<ReadonlyArray<Compare>, Refusal | E> {
  const required = yield* tagsOf(headers, "if-match")
  const excluded = (yield* tagsOf(headers, "if-none-match")) ?? []
  // A compare gives a missing key the revision 0, but a missing key matches no tag.
  const compares: Array<Compare> =
    excluded === "*"
      ? [{ _tag: "Exists", key, exists: false }]
      : excluded
          .filter((revision) => revision > 0)
          .map((revision) => ({ _tag: "Revision", key, operator: "notEqual", revision }))
  if (required === undefined) return compares
  compares.push({ _tag: "Exists", key, exists: true })
  if (required === "*") return compares
  const revision = required.length > 1 ? yield* readRevision : required[0]
  if (revision === undefined || !required.includes(revision)) return yield* noMatch(headers)
  return [...compares, { _tag: "Revision", key, operator: "equal", revision }]
})

/** Omits the tags that can never match: those that are not revisions, and weak tags in `If-Match`. */
function tagsOf(headers: Headers, name: keyof Headers): Effect.Effect<Tags, KvHttpApi.Refused> {
  const text = headers[name]
  if (text === undefined || text === "*") return Effect.succeed(text)
  const tags = [...text.matchAll(entityTag)]
  if (tags.length === 0 || tags.length > tagsMax || /[^\s,]/.test(text.replace(entityTag, ""))) {
    return KvHttpApi.invalid(
      `the header ${name} must be * or 1 to ${tagsMax} revisions in double quotes, such as "7"`
    )
  }
  return Effect.succeed(
    tags
      .filter(([, weak]) => weak === undefined || name === "if-none-match")
      .filter(([, , digits]) => /^(0|[1-9]\d*)$/.test(digits!))
      .map(([, , digits]) => Number(digits) as Revision)
      .filter((revision) => revision <= Limits.revisionMax)
  )
}
