/**
 * `sealog http`: a gateway to the key-value store for programs that do not speak the RPC protocol.
 *
 * The gateway is an ordinary client of the cluster, so the nodes themselves need not serve HTTP. Proof:
 * `test/layers/http/KvHttpServer.test.ts`, `test/e2e/HttpGateway.test.ts`.
 */

import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as HttpServerError from "effect/http/HttpServerError"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as HttpApiBuilder from "effect/http-api/HttpApiBuilder"
import * as HttpApiMiddleware from "effect/http-api/HttpApiMiddleware"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import type * as Endpoint from "../../domain/Endpoint.ts"
import * as JsonBytes from "../../domain/store/kv/JsonBytes.ts"
import { KvStore } from "../../services/store/KvStore.ts"
import * as HttpMethods from "../base/socket/HttpMethods.ts"
import * as Callers from "./Callers.ts"
import * as Drain from "./Drain.ts"
import * as KvHttpApi from "./KvHttpApi.ts"
import * as KvHttpHandlers from "./KvHttpHandlers.ts"
import * as LoopbackServer from "./LoopbackServer.ts"
import * as OpenApiDocument from "./OpenApiDocument.ts"
import * as RequestGuard from "./RequestGuard.ts"
import * as RequestUrl from "./RequestUrl.ts"
import * as ShortWay from "./ShortWay.ts"
import * as Tickets from "./Tickets.ts"
import type * as Tokens from "./Tokens.ts"

type Response = HttpServerResponse.HttpServerResponse

const retrySeconds = 1
/** Headers for an event stream. Without them, an nginx proxy holds events back until its buffer is full. */
const noBufferingHeaders = { "cache-control": "no-cache", "x-accel-buffering": "no" }

/** JSON allows these characters in a string, but readers such as Python's `splitlines` end a line there. */
const lineBreaks = ["\u0085", "\u2028", "\u2029"].map((text) => ({
  text,
  bytes: Buffer.from(text),
  escaped: `\\u${text.charCodeAt(0).toString(16).padStart(4, "0")}`
}))

/** `event` is a whole event, in which only the strings of its JSON can hold such a character. */
function escapeLineBreaks(event: Uint8Array): Uint8Array {
  let result = Buffer.from(event.buffer, event.byteOffset, event.length)
  for (const { bytes, escaped, text } of lineBreaks) {
    if (result.includes(bytes)) result = Buffer.from(result.toString().replaceAll(text, escaped))
  }
  return result
}

/** Adds `www-authenticate` to a 401 and `retry-after` to a 503, and completes an event stream. */
function withStandardHeaders(response: Response): Response {
  if (response.status === 401) {
    return HttpServerResponse.setHeader(response, "www-authenticate", "Bearer")
  }
  // An entity tag invites a browser to keep the value on its disk.
  if (response.headers.etag !== undefined) {
    return HttpServerResponse.setHeader(response, "cache-control", "no-store")
  }
  if (response.status === 503) {
    return HttpServerResponse.setHeader(response, "retry-after", String(retrySeconds))
  }
  const { body, status } = response
  if (body._tag !== "Stream" || body.contentType !== "text/event-stream") return response
  return HttpServerResponse.stream(Stream.map(body.stream, escapeLineBreaks), {
    status,
    // Without a charset, Python's `requests` decodes the stream as Latin-1.
    headers: {
      ...response.headers,
      ...noBufferingHeaders,
      "content-type": "text/event-stream; charset=utf-8"
    }
  })
}

/** The failures for the statuses that the router produces without a JSON body. */
const routerFailures: Readonly<Record<number, KvHttpApi.ErrorBody>> = {
  404: { error: "RouteUnknown", message: "there is no such route; /openapi.json lists the routes" },
  405: {
    error: "RequestInvalid",
    message: "this path does not support that method; the Allow header lists the methods"
  },
  415: {
    error: "RequestInvalid",
    message: "the body must have the content type application/json; with curl, use --json"
  },
  500: {
    error: "RequestDied",
    message: "the gateway failed unexpectedly; a write may or may not have been applied"
  }
}

const explained = (response: Response): Response => {
  const { headers, status } = response
  const failure = routerFailures[status]
  if (failure === undefined || headers["content-type"] === "application/json") return response
  return HttpServerResponse.jsonUnsafe(failure, { status, headers: { allow: headers.allow } })
}

/** Gives a JSON body to each refusal that no handler produces, and the standard headers to each response. */
const completingResponses: LoopbackServer.Middleware = (handler) =>
  handler.pipe(
    Effect.catchCause((cause) =>
      Cause.hasInterrupts(cause)
        ? Effect.failCause(cause)
        : Effect.map(HttpServerError.causeResponse(cause), ([response]) => response)
    ),
    Effect.map((response) => withStandardHeaders(explained(response)))
  )

const checkingUrls: LoopbackServer.Middleware = (handler) =>
  Effect.flatMap(HttpServerRequest.HttpServerRequest, (request) => {
    const url = RequestUrl.withWholeName(request.url)
    const refusal = RequestUrl.refusalOf(request.method, url)
    if (refusal !== undefined) return Effect.succeed(KvHttpApi.failureResponse(400, refusal))
    return url === request.url
      ? handler
      : Effect.provideService(handler, HttpServerRequest.HttpServerRequest, request.modify({ url }))
  })

/** The path of a schema error can hold the name of an unknown field, which can have any length. */
const pathLengthMax = 200

const validation = HttpApiMiddleware.layerSchemaErrorTransform(
  KvHttpApi.Checked,
  ({ cause, kind }) => {
    const { path, reason = "it cannot be read" } = JsonBytes.problemOf(cause.issue)
    const place = path.slice(0, pathLengthMax)
    return KvHttpApi.invalid(`invalid ${kind.toLowerCase()} at ${place}: ${reason}`)
  }
)

export interface Options extends KvHttpHandlers.Options {
  readonly listen: Endpoint.Endpoint
  readonly tokens: ReadonlyArray<Tokens.Token>
  /** Extra host names to accept in the `Host` header, for use behind a proxy. */
  readonly hostNames: ReadonlyArray<string>
}

/** Serves until the scope closes, and then answers the requests in flight. Returns the bound address. */
export const serve = Effect.fnUntraced(function* (options: Options) {
  const { hostNames, listen, needsTicketScope, tokens } = options
  const callers = Callers.make(tokens)
  const drain = Drain.make()
  const tickets = yield* Tickets.make
  const shortWay = ShortWay.make(yield* KvStore, callers)
  return yield* LoopbackServer.serve(
    listen,
    Layer.mergeAll(
      HttpApiBuilder.layer(KvHttpApi.api).pipe(
        Layer.provide(KvHttpHandlers.layer({ needsTicketScope }, drain, tickets)),
        Layer.provide([Callers.layer(callers, tickets), RequestGuard.layer, validation])
      ),
      OpenApiDocument.layer,
      HttpMethods.others(KvHttpApi.routes)
    ),
    {
      bodyBytesMax: RequestGuard.bodyBytesMax,
      remoteAdvice: "use a TLS proxy for remote clients",
      drain: drain.run,
      hostNames,
      middleware: (router) => checkingUrls(completingResponses(drain.admitting(shortWay(router))))
    }
  )
})
