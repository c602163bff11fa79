/**
 * `sealog http`: a gateway to the key-value store for programs that do not speak the RPC protocol.
 *
 * The gateway is an ordinary client of the cluster, so the nodes themselves need not serve HTTP. Proof:
 * `test/layers/http/KvHttpServer.test.ts`, `test/e2e/HttpGateway.test.ts`.
 */

import type { ServerResponse } from "node:http"
import type { Socket } from "node:net"
import * as NodeHttpServerRequest from "@effect/platform-node/NodeHttpServerRequest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as HttpMiddleware from "effect/http/HttpMiddleware"
import * as HttpRouter from "effect/http/HttpRouter"
import * as HttpServerError from "effect/http/HttpServerError"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as HttpApiBuilder from "effect/http-api/HttpApiBuilder"
import * as HttpApiMiddleware from "effect/http-api/HttpApiMiddleware"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as Operations from "../../domain/api/Operations.ts"
import type * as Endpoint from "../../domain/Endpoint.ts"
import * as Access from "../../domain/grants/Access.ts"
import * as JsonBytes from "../../domain/kv/JsonBytes.ts"
import { shareOf } from "../../domain/shares/Quotas.ts"
import * as HttpMethods from "../socket/HttpMethods.ts"
import * as KvHttpApi from "./KvHttpApi.ts"
import * as KvHttpHandlers from "./KvHttpHandlers.ts"
import * as LoopbackServer from "./LoopbackServer.ts"
import * as MemoryShares from "./MemoryShares.ts"
import * as RequestGuard from "./RequestGuard.ts"
import * as RequestUrl from "./RequestUrl.ts"
import * as Tickets from "./Tickets.ts"
import * as Tokens from "./Tokens.ts"

/** The maximum number of concurrent requests per token. An open watch counts as one request. */
const requestsMax = shareOf(LoopbackServer.connectionsMax)
/** The maximum number of open watches per ticket. It leaves room for a page that reconnects. */
const ticketWatchesMax = 4

type Response = HttpServerResponse.HttpServerResponse

const failureResponse = (status: number, failure: KvHttpApi.ErrorBody): Response =>
  HttpServerResponse.jsonUnsafe(failure, { status })

/** A limit on the concurrent requests of one holder. */
interface Share {
  readonly holder: object | string
  readonly countMax: number
  readonly refusal: string
}

const tokenShareOf = (token: Tokens.Token): Share => ({
  holder: token,
  countMax: requestsMax,
  refusal: `the token ${token.name} has reached its limit of ${requestsMax} concurrent requests: wait for a request to finish, or give each program its own token`
})

/** Tickets never use the share of their token, and together they leave half of the connections free. */
const ticketSharesOf = ({ scope, token }: Tickets.Rights): ReadonlyArray<Share> => {
  const share = (holder: Share["holder"], countMax: number, name: string): Share => ({
    holder,
    countMax,
    refusal: `the limit of ${countMax} open watches for ${name} is reached; close a watch, or try again later`
  })
  const common = [
    share(`tickets of ${token.name}`, requestsMax, "the tickets of one token"),
    share("tickets", LoopbackServer.connectionsMax / 2, "all tickets")
  ]
  return scope === undefined ? common : [share(scope, ticketWatchesMax, "one ticket"), ...common]
}

const openResponses = new WeakMap<Socket, Set<() => void>>()

/** Calls `listener` once. A pipelined response that never got its turn has no `close` event of its own. */
function onClose(response: ServerResponse, listener: () => void): void {
  const { socket } = response.req
  const ends = openResponses.get(socket) ?? new Set()
  if (!openResponses.has(socket)) {
    openResponses.set(socket, ends)
    socket.once("close", () => {
      for (const end of ends) end()
    })
  }
  const end = (): void => {
    if (ends.delete(end)) listener()
  }
  ends.add(end)
  response.once("close", end)
}

/** Returns a wrapper that runs a handler with the caller's rights, unless one of its shares is used up. */
const makeShares = () => {
  const counts = new Map<Share["holder"], number>()
  const roomsOf = MemoryShares.make()
  const add = (shares: ReadonlyArray<Share>, change: number) => {
    for (const { holder } of shares) {
      const count = (counts.get(holder) ?? 0) + change
      if (count === 0) counts.delete(holder)
      else counts.set(holder, count)
    }
  }
  return <E, R>(
    rights: Tickets.Rights,
    isTicket: boolean,
    handler: Effect.Effect<Response, E, R>
  ) =>
    Effect.flatMap(HttpServerRequest.HttpServerRequest, (request) => {
      const shares = isTicket ? ticketSharesOf(rights) : [tokenShareOf(rights.token)]
      const full = shares.find(({ countMax, holder }) => (counts.get(holder) ?? 0) >= countMax)
      // The refusal is a response. After an error, the middleware would try the next credential instead.
      if (full !== undefined) {
        const failure = { error: "TooManyProposals", message: full.refusal }
        return Effect.succeed(failureResponse(503, failure))
      }
      const response = NodeHttpServerRequest.toServerResponse(request) as ServerResponse
      // Do not count the request if the client has already disconnected. No `close` event would follow, so
      // the count would never go down again.
      if (response.destroyed || response.req.socket.destroyed) return Effect.interrupt
      add(shares, 1)
      const rooms = roomsOf(isTicket ? "tickets" : rights.token, response)
      onClose(response, () => {
        add(shares, -1)
        rooms.release()
      })
      return Effect.map(Effect.provideService(handler, MemoryShares.Current, rooms), (answer) => {
        rooms.answer.settle(answer.body._tag === "Uint8Array" ? answer.body.contentLength : 0)
        return answer
      })
    }).pipe(Effect.provideService(KvHttpApi.CallerRights, rights))
}

/**
 * Returns whether the token has the role that the endpoint requires. An endpoint that is missing from
 * `KvHttpApi.operations` requires `admin`, and no token has that role.
 */
const mayAsk = ({ mayWrite }: Tokens.Token, endpoint: string): boolean =>
  Access.includes(
    mayWrite ? "write" : "read",
    Operations.clientRoleOf(KvHttpApi.operations[endpoint] ?? "")
  )

const noToken = (message: string) =>
  Effect.fail(new KvHttpApi.NoToken({ error: "NoToken", message }))

/** Every request with a token meets this failure first, and a new error would record a stack. */
const noTicket = noToken("the ticket is not valid")

const callers = (tokens: ReadonlyArray<Tokens.Token>) =>
  Layer.effect(
    KvHttpApi.Caller,
    Effect.map(Tickets.HttpTickets, (tickets) => {
      const handleAs = makeShares()
      return {
        ticket: (handler, { credential, endpoint }) => {
          const isWatch = endpoint.identifier === "watch"
          const rights = isWatch ? tickets.find(Redacted.value(credential)) : undefined
          if (rights === undefined) return noTicket
          return handleAs(rights, true, handler)
        },
        // The middleware tries the ticket first and the token second. If both are rejected, the caller gets
        // the error about the token.
        token: (handler, { credential, endpoint }) => {
          const token = Tokens.find(tokens, Redacted.value(credential))
          if (token === undefined) {
            return noToken(
              endpoint.identifier === "watch"
                ? "the request has no valid token or ticket. Send a token with -H 'Authorization: Bearer TOKEN', or get a ticket from POST /v1/tickets and use it within a minute"
                : "the request has no valid token. Send a token with -H 'Authorization: Bearer TOKEN'"
            )
          }
          if (mayAsk(token, endpoint.identifier)) {
            return handleAs({ token }, false, handler)
          }
          const message = `the token ${token.name} is read-only`
          return Effect.fail(new KvHttpApi.NotAllowed({ error: "AccessDenied", message }))
        }
      }
    })
  )

const retrySeconds = 1
/** Headers for an event stream. Without them, an nginx proxy holds events back until its buffer is full. */
const noBufferingHeaders = { "cache-control": "no-cache", "x-accel-buffering": "no" }

/** Adds `www-authenticate` to a 401, `retry-after` to a 503, and `noBufferingHeaders` to an event stream. */
const standardHeaders = HttpRouter.middleware(
  (handler) =>
    Effect.map(handler, (response) => {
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
      return response.headers["content-type"]?.startsWith("text/event-stream") === true
        ? HttpServerResponse.setHeaders(response, noBufferingHeaders)
        : response
    }),
  { global: true }
)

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

/** Gives a JSON body to each refusal that no handler produces. */
const routerRefusals = HttpRouter.middleware(
  (handler) =>
    Effect.flatMap(HttpServerRequest.HttpServerRequest, ({ method, url }) => {
      const refusal = RequestUrl.refusalOf(method, url)
      if (refusal !== undefined) return Effect.succeed(failureResponse(400, refusal))
      return handler.pipe(
        Effect.catchCause((cause) =>
          Cause.hasInterrupts(cause)
            ? Effect.failCause(cause)
            : Effect.map(HttpServerError.causeResponse(cause), ([response]) => response)
        ),
        Effect.map(explained)
      )
    }),
  { global: true }
)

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

const withWholeNames = HttpMiddleware.make((handler) =>
  Effect.updateService(handler, HttpServerRequest.HttpServerRequest, (request) =>
    request.modify({ url: RequestUrl.withWholeName(request.url) })
  )
)

export interface Options extends KvHttpHandlers.Options {
  readonly listen: Endpoint.Endpoint
  readonly tokens: ReadonlyArray<Tokens.Token>
  /** Extra host names to accept in the `Host` header, for use behind a proxy. */
  readonly hostNames: ReadonlyArray<string>
}

/** Serves until the scope closes. Returns the bound address. */
export const serve = ({ hostNames, listen, needsTicketScope, tokens }: Options) =>
  LoopbackServer.serve(
    listen,
    Layer.mergeAll(
      HttpApiBuilder.layer(KvHttpApi.api, { openapiPath: "/openapi.json" }).pipe(
        Layer.provide(KvHttpHandlers.layer({ needsTicketScope })),
        Layer.provide([callers(tokens), RequestGuard.layer, validation]),
        Layer.provide(Tickets.layer)
      ),
      HttpMethods.others(KvHttpApi.routes),
      standardHeaders,
      routerRefusals
    ),
    { bodyBytesMax: RequestGuard.bodyBytesMax, hostNames, middleware: withWholeNames }
  )
