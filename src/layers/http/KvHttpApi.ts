/**
 * What `sealog http` answers, described for those who ask: one source for the routes, their checks and the
 * OpenAPI document.
 *
 * Bytes are text, or any bytes in base64 beside it, as on the command line. Proof:
 * `test/e2e/HttpGateway.test.ts`.
 */

import * as Context from "effect/Context"
import * as Sse from "effect/encoding/Sse"
import * as HttpApi from "effect/http-api/HttpApi"
import * as HttpApiEndpoint from "effect/http-api/HttpApiEndpoint"
import * as HttpApiGroup from "effect/http-api/HttpApiGroup"
import * as HttpApiMiddleware from "effect/http-api/HttpApiMiddleware"
import * as HttpApiSchema from "effect/http-api/HttpApiSchema"
import * as HttpApiSecurity from "effect/http-api/HttpApiSecurity"
import * as OpenApi from "effect/http-api/OpenApi"
import * as Schema from "effect/Schema"
import type { Tag } from "../../domain/api/Operations.ts"
import { LeaseId, Revision } from "../../domain/Ids.ts"
import * as DescribedBytes from "../../domain/kv/DescribedBytes.ts"
import * as TxnDescription from "../../domain/kv/TxnDescription.ts"
import { version } from "../../domain/Version.ts"
import type * as HttpMethods from "../socket/HttpMethods.ts"
import type { Token } from "./Tokens.ts"

/** `error` is a name that docs/REFERENCE.md has a row for. */
const told = { error: Schema.String, message: Schema.String }

/** Something about the request is wrong; nothing was done. */
export class Refused extends Schema.Error<Refused>("Refused")(told, { httpApiStatus: 400 }) {}
/** No token, or none that is known. */
export class NoToken extends Schema.Error<NoToken>("NoToken")(told, { httpApiStatus: 401 }) {}
export class NotAllowed extends Schema.Error<NotAllowed>("NotAllowed")(told, {
  httpApiStatus: 403
}) {}
export class NotFound extends Schema.Error<NotFound>("NotFound")(told, { httpApiStatus: 404 }) {}
/** Somebody else has it; whoever asks again keeps his place. */
export class Taken extends Schema.Error<Taken>("Taken")(told, { httpApiStatus: 409 }) {}
/** What is asked for was forgotten since. Whoever comes back as before would be refused again. */
export class Gone extends Schema.Error<Gone>("Gone")(told, { httpApiStatus: 410 }) {}
/** Not at this moment; nothing was done, and nothing will be. */
export class NotNow extends Schema.Error<NotNow>("NotNow")(told, { httpApiStatus: 503 }) {}
/** A write that may be done, or come to be. */
export class OutcomeUnknown extends Schema.Error<OutcomeUnknown>("OutcomeUnknown")(told, {
  httpApiStatus: 504
}) {}

export const failures = [Refused, NotAllowed, NotNow, OutcomeUnknown] as const
export type Failure = InstanceType<(typeof failures)[number]>

/** The token of the caller. */
export class CallerToken extends Context.Service<CallerToken, Token>()("sealog/http/CallerToken") {}

/**
 * A caller shows a token, by which it may write or only read, and has a share of the requests. A browser
 * cannot send one with `EventSource`, so a watch also takes a ticket.
 */
export class Caller extends HttpApiMiddleware.Service<Caller, { provides: CallerToken }>()(
  "sealog/http/Caller",
  {
    security: {
      ticket: HttpApiSecurity.apiKey({ in: "query", key: "ticket" }),
      token: HttpApiSecurity.bearer
    },
    error: [NoToken, NotAllowed, NotNow]
  }
) {}

/** Says what is wrong with a request, without repeating what was given. */
export class Checked extends HttpApiMiddleware.Service<Checked>()("sealog/http/Checked", {
  error: Refused
}) {}

const { keyFields, valueFields } = DescribedBytes
const stored = { ...valueFields, revision: Revision, createRevision: Revision }
const isTrue = Schema.optionalKey(Schema.Literals(["true", "false"]))
const inPath = { key: Schema.String }
/** Of a key in the path, or of the keys in the query. */
const base64 = { base64: isTrue }
const span = {
  prefix: Schema.optionalKey(Schema.String),
  from: Schema.optionalKey(Schema.String),
  until: Schema.optionalKey(Schema.String),
  ...base64
}

const Found = Schema.Struct(stored)
const Written = Schema.Struct({ revision: Revision })
const Page = Schema.Struct({
  entries: Schema.Array(Schema.Struct({ ...keyFields, ...stored })),
  revision: Revision,
  continuation: Schema.optionalKey(Schema.String)
})
/**
 * Of an event `message`; an event `mark` has no changes, and says that everything up to its revision was
 * told. Whoever comes back says the `id` of the last event that he has had, as browsers do by themselves.
 */
const Changed = Schema.Struct({
  revision: Revision,
  changes: Schema.Array(
    Schema.Struct({
      change: Schema.Literals(["put", "delete"]),
      ...keyFields,
      ...valueFields,
      createRevision: Schema.optionalKey(Revision)
    })
  )
})
const TxnAnswer = Schema.Struct({
  succeeded: Schema.Boolean,
  revision: Revision,
  results: Schema.Array(
    Schema.Union([
      Schema.Struct({ put: Schema.Struct({}) }),
      Schema.Struct({ delete: Schema.Struct({ deleted: Schema.Boolean }) }),
      Schema.Struct({
        get: Schema.Union([
          Schema.Struct({ found: Schema.Literal(true), ...stored }),
          Schema.Struct({ found: Schema.Literal(false) })
        ])
      })
    ])
  )
})

const keys = HttpApiGroup.make("keys").add(
  HttpApiEndpoint.get("get", "/v1/keys/:key", {
    params: inPath,
    query: { ...base64, stale: isTrue },
    success: Found,
    error: [...failures, NotFound]
  }).annotate(OpenApi.Summary, "The value of a key"),
  HttpApiEndpoint.put("put", "/v1/keys/:key", {
    params: inPath,
    query: base64,
    payload: Schema.Struct({ ...valueFields, lease: Schema.optionalKey(LeaseId) }),
    success: Written,
    error: failures
  }).annotate(OpenApi.Summary, "Writes a key"),
  HttpApiEndpoint.delete("delete", "/v1/keys/:key", {
    params: inPath,
    query: base64,
    success: Schema.Struct({ revision: Revision, deleted: Schema.Boolean }),
    error: failures
  }).annotate(OpenApi.Summary, "Removes a key"),
  HttpApiEndpoint.get("range", "/v1/keys", {
    query: {
      ...span,
      limit: Schema.optionalKey(Schema.Int),
      continuation: Schema.optionalKey(Schema.String),
      stale: isTrue
    },
    success: Page,
    error: failures
  }).annotate(OpenApi.Summary, "Keys in order, a page of them"),
  HttpApiEndpoint.get("watch", "/v1/watch", {
    headers: { "last-event-id": Schema.optionalKey(Revision) },
    query: {
      ...span,
      key: Schema.optionalKey(Schema.String),
      revision: Schema.optionalKey(Revision),
      ticket: Schema.optionalKey(Schema.String)
    },
    success: HttpApiSchema.StreamSse({
      events: Schema.Struct({
        ...Sse.EventEncoded.fields,
        data: Schema.fromJsonString(Schema.toCodecJson(Changed))
      }),
      error: Schema.Struct(told),
      keepAlive: "15 seconds"
    }),
    error: [...failures, Gone]
  }).annotate(OpenApi.Summary, "What is changed, as it is: server-sent events"),
  HttpApiEndpoint.post("ticket", "/v1/tickets", {
    success: Schema.Struct({ ticket: Schema.String, seconds: Schema.Finite }),
    error: failures
  })
    .annotate(OpenApi.Summary, "What a browser watches with")
    .annotate(
      OpenApi.Description,
      "For `/v1/watch?ticket=…`, and nothing else: `EventSource` cannot send a token, and a token must not stand in a URL."
    ),
  HttpApiEndpoint.post("txn", "/v1/txn", {
    payload: TxnDescription.Description,
    success: TxnAnswer,
    error: failures
  }).annotate(OpenApi.Summary, "Compares, then one of two lists of operations, as one request")
)

const onLease = { id: LeaseId }
const Time = Schema.Struct({ seconds: Schema.Finite })
const leases = HttpApiGroup.make("leases").add(
  HttpApiEndpoint.post("grant", "/v1/leases", {
    payload: Time,
    success: Schema.Struct({ id: LeaseId }),
    error: failures
  }).annotate(OpenApi.Summary, "A time for which keys stay unless it is renewed"),
  HttpApiEndpoint.post("keep", "/v1/leases/:id/keep", {
    params: onLease,
    success: Time,
    error: [...failures, NotFound]
  }).annotate(OpenApi.Summary, "Renews it"),
  HttpApiEndpoint.delete("revoke", "/v1/leases/:id", {
    params: onLease,
    success: Schema.Struct({ revoked: Schema.Boolean }),
    error: failures
  }).annotate(OpenApi.Summary, "Ends it, and removes its keys")
)

const byName = { name: Schema.NonEmptyString }
const byLease = { lease: LeaseId }
const Fencing = { fencing: Revision }
/** An election is the same: `value` is what others are told of who leads. */
const locks = HttpApiGroup.make("locks").add(
  HttpApiEndpoint.post("take", "/v1/locks/:name", {
    params: byName,
    payload: Schema.Struct({ ...byLease, ...valueFields }),
    success: Schema.Struct(Fencing),
    error: [...failures, NotFound, Taken]
  })
    .annotate(OpenApi.Summary, "Takes a lock, in order of arrival")
    .annotate(
      OpenApi.Description,
      "Renews the lease, and waits for half of its time, 30 seconds at most. After a 409 ask again with the same lease. It is yours until the lease ends: keep that alive. Give `fencing` to whatever you change elsewhere, and have that refuse a smaller one."
    ),
  HttpApiEndpoint.get("holder", "/v1/locks/:name", {
    params: byName,
    success: Schema.Struct({ ...valueFields, ...Fencing }),
    error: [...failures, NotFound]
  }).annotate(OpenApi.Summary, "What its holder says of himself: who leads, in an election"),
  HttpApiEndpoint.delete("leave", "/v1/locks/:name", {
    params: byName,
    query: byLease,
    success: Schema.Struct({ released: Schema.Boolean }),
    error: failures
  }).annotate(OpenApi.Summary, "Gives it back, or leaves the line")
)

export const api = HttpApi.make("Sealog")
  .add(keys, leases, locks)
  .middleware(Checked)
  .middleware(Caller)
  .annotate(HttpApi.ParseOptions, { onExcessProperty: "error" })
  .annotate(HttpApi.HeadersParseOptions, {})
  .annotate(OpenApi.Title, "Sealog")
  .annotate(OpenApi.Version, version)
  .annotate(
    OpenApi.Description,
    "A replicated, encrypted key-value store. Keys and values are text, or any bytes in base64 beside it."
  )

/** What each endpoint asks of the cluster: the table of operations says whom that is for. */
export const operations: Readonly<Record<string, Tag>> = {
  get: "KvGet",
  put: "KvPut",
  delete: "KvDelete",
  range: "KvRange",
  watch: "Watch",
  ticket: "Watch",
  txn: "KvTxn",
  grant: "LeaseGrant",
  keep: "LeaseKeepAlive",
  revoke: "LeaseRevoke",
  take: "LeaseGrant",
  holder: "KvRange",
  leave: "LeaseRevoke"
}

const routesOf = () => {
  const routes: Array<HttpMethods.Route> = []
  HttpApi.reflect(api, {
    onGroup: () => {},
    onEndpoint: ({ endpoint: { method, path } }) => routes.push({ method, path })
  })
  return routes
}
export const routes: ReadonlyArray<HttpMethods.Route> = routesOf()
