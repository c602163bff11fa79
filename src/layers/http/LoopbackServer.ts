/**
 * An HTTP server for programs and browsers on this machine. It has no TLS, so it listens only on loopback.
 *
 * The server checks the `Host` header to prevent DNS rebinding, in which a foreign web page points its own
 * domain at this machine. Proof: `test/e2e/HttpGateway.test.ts`.
 */
import { createServer, maxHeaderSize, type Server, type ServerResponse } from "node:http"
import type { Duplex } from "node:stream"
import * as NodeHttpServer from "@effect/platform-node/NodeHttpServer"
import * as ByteSize from "effect/ByteSize"
import * as Context from "effect/Context"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as HttpIncomingMessage from "effect/http/HttpIncomingMessage"
import * as HttpRouter from "effect/http/HttpRouter"
import * as HttpServer from "effect/http/HttpServer"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as HttpTraceContext from "effect/http/HttpTraceContext"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Endpoint from "../../domain/Endpoint.ts"
import { invariant } from "../../domain/Invariant.ts"
import { ListenFailure } from "../../domain/server/api/Errors.ts"
import * as RunningClock from "../base/runtime/RunningClock.ts"
import * as HttpConnections from "../base/socket/HttpConnections.ts"
import * as HttpHost from "../base/socket/HttpHost.ts"
import { LinkPace } from "../base/socket/LinkPace.ts"

export const connectionsMax = 1_536
/**
 * A request that meets the close of an idle connection fails, so the proxy must close first. By default,
 * nginx does so after 60 s, Traefik after 90 s, and Caddy after 120 s.
 */
const idleMillisMax = 130_000

export class ListenBeyondMachine extends Data.TaggedError("ListenBeyondMachine")<{
  readonly listen: string
  readonly remoteAdvice: string
}> {
  override get message() {
    return `${this.listen} can be reached from other machines, but this server has no TLS. Listen on 127.0.0.1 instead, and ${this.remoteAdvice}`
  }
}

/** Wraps the handler of every request. */
export type Middleware = <E, R>(
  handler: Effect.Effect<HttpServerResponse.HttpServerResponse, E, R>
) => Effect.Effect<
  HttpServerResponse.HttpServerResponse,
  E,
  R | HttpServerRequest.HttpServerRequest
>

/** Rejects a request before routing unless its `Host` is an IP address, `localhost` or in `hostNames`. */
const hostCheck =
  (hostNames: ReadonlyArray<string>): Middleware =>
  (handler) =>
    Effect.flatMap(HttpServerRequest.HttpServerRequest, ({ headers }) =>
      HttpHost.isForeignName(headers.host, hostNames)
        ? Effect.succeed(
            HttpServerResponse.jsonUnsafe(
              { error: "RequestInvalid", message: "this server does not accept that host name" },
              { status: 421 }
            )
          )
        : handler
    )

/** Passes `traceparent` on to the nodes. This server exports no span, because a URL can name a key. */
const callerTrace: Middleware = (handler) =>
  Effect.flatMap(HttpServerRequest.HttpServerRequest, ({ headers }) => {
    const parent = HttpTraceContext.w3c(headers)
    return Option.isSome(parent) ? Effect.withParentSpan(handler, parent.value) : handler
  })

const unreadable = HttpConnections.lastResponse("400 Bad Request", {
  error: "RequestInvalid",
  message: "the request is not valid HTTP; percent-encode spaces and special bytes in the URL"
})
const responsesByCode: Readonly<Record<string, string>> = {
  HPE_HEADER_OVERFLOW: HttpConnections.lastResponse("431 Request Header Fields Too Large", {
    error: "RequestTooLarge",
    message: `the URL and the headers have more than ${maxHeaderSize} bytes; shorten them`
  }),
  ERR_HTTP_REQUEST_TIMEOUT: HttpConnections.lastResponse("408 Request Timeout", {
    error: "RequestInvalid",
    message: "the request did not arrive in time; send it again"
  })
}

/** How far a body that has outlasted Node's time-out may fall behind the slowest link. */
const bodyGraceMillis = 5_000

/** Waits while the body keeps the pace of the slowest link. Returns false if the body then is incomplete. */
const awaitBody = Effect.fnUntraced(function* (response: ServerResponse) {
  const { req: request } = response
  const now = yield* RunningClock.now
  const pace = new LinkPace(bodyGraceMillis, now())
  // Node discards the body of an answered request, so only an unanswered request has a size limit.
  while (!request.complete && !response.writableEnded && !pace.isLate(now())) {
    const { bytesRead } = request.socket
    yield* Effect.sleep(bodyGraceMillis / 10)
    pace.add(request.socket.bytesRead - bytesRead, now())
  }
  return request.complete
})

/** Gives a body to the refusals of the HTTP parser, and lets a slow body finish. */
const explainUnreadable = Effect.fnUntraced(function* (server: Server) {
  const runFork = yield* FiberSet.makeRuntime<never, void, never>()
  const latest = new WeakMap<Duplex, ServerResponse>()
  const note = ({ socket }: { readonly socket: Duplex }, response: ServerResponse) =>
    void latest.set(socket, response)
  server.on("request", note).on("checkContinue", note)
  const refuse = (code: string, socket: Duplex): void => {
    // The client would mistake the refusal for the response to an earlier request, which may be applied.
    const response = latest.get(socket)
    const isBusy =
      response?.writableFinished === false && (response.req.complete || response.headersSent)
    if (socket.writable && !isBusy) socket.write(responsesByCode[code] ?? unreadable)
    socket.destroy()
  }
  server.on("clientError", ({ code = "" }: NodeJS.ErrnoException, socket) => {
    const response = latest.get(socket)
    if (code !== "ERR_HTTP_REQUEST_TIMEOUT" || response?.req.complete !== false)
      return refuse(code, socket)
    runFork(
      Effect.map(awaitBody(response), (isComplete) => {
        if (!isComplete) refuse(code, socket)
      })
    )
  })
})

export interface Listener extends Pick<HttpConnections.Tracker, "connections"> {
  readonly server: Server
}

export interface Options {
  readonly bodyBytesMax: number
  /** How to reach this server from another machine. It ends the refusal of a public address. */
  readonly remoteAdvice: string
  /** Runs when the scope closes, before the connections are cut. */
  readonly drain?: (listener: Listener) => Effect.Effect<void>
  /** Extra host names to accept in the `Host` header, for use behind a proxy. The default is none. */
  readonly hostNames?: ReadonlyArray<string>
  /** Wraps the router. It gets only the requests whose `Host` is accepted. */
  readonly middleware?: Middleware
}

/** Serves until the scope closes. Returns the bound address. */
export const serve = Effect.fnUntraced(function* <E, R>(
  listen: Endpoint.Endpoint,
  routes: Layer.Layer<never, E, R>,
  { bodyBytesMax, drain, hostNames = [], middleware = (router) => router, remoteAdvice }: Options
) {
  if (!Endpoint.isLoopback(listen)) {
    return yield* new ListenBeyondMachine({ listen: Endpoint.format(listen), remoteAdvice })
  }
  const { host, port } = Endpoint.toBind(listen)
  const server = createServer({ ...HttpConnections.timeouts, keepAliveTimeout: idleMillisMax })
  const limits = { countMax: connectionsMax, answersAtOnce: false }
  const { connections, noteRequest } = HttpConnections.limit(server, limits)
  server.on("checkContinue", noteRequest)
  yield* explainUnreadable(server)
  const beforeRouting = HttpRouter.middleware(
    (router) => hostCheck(hostNames)(callerTrace(middleware(router))),
    { global: true }
  )
  const serving = HttpRouter.serve(Layer.merge(routes, beforeRouting), {
    // A name in a path may contain `;`, and its handler checks its length.
    routerConfig: { maxParamLength: maxHeaderSize, useSemicolonDelimiter: false },
    disableLogger: true,
    disableListenLog: true
  })
  const listening = yield* Layer.build(NodeHttpServer.layer(() => server, { host, port })).pipe(
    Effect.mapError(
      ({ cause }) =>
        new ListenFailure({
          listen: Endpoint.format(listen),
          cause: cause instanceof Error ? cause.message : String(cause)
        })
    )
  )
  yield* Layer.build(serving).pipe(
    Effect.provideService(HttpIncomingMessage.MaxBodySize, ByteSize.bytes(bodyBytesMax)),
    Effect.provideContext(listening)
  )
  // Some clients offer HTTP/2 with `Upgrade`. Without a listener, Node treats such a request like any other.
  server.removeAllListeners("upgrade")
  yield* Effect.addFinalizer(() =>
    Effect.map(drain?.({ connections, server }) ?? Effect.void, () => {
      server.close()
      server.closeAllConnections()
    })
  )
  const { address } = Context.get(listening, HttpServer.HttpServer)
  invariant("port" in address, "a TCP server listens on a port")
  return { host, port: address.port } satisfies Endpoint.Endpoint
})
