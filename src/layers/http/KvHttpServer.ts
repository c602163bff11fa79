/**
 * `sealog http`: the key-value store for programs that do not speak our protocol.
 *
 * An ordinary client of the cluster, so that nodes have no other door.
 * Proof: `test/layers/http/KvHttpServer.test.ts`, `test/e2e/HttpGateway.test.ts`.
 */
import * as NodeHttpServerRequest from "@effect/platform-node/NodeHttpServerRequest"
import * as Effect from "effect/Effect"
import * as HttpMiddleware from "effect/http/HttpMiddleware"
import * as HttpRouter from "effect/http/HttpRouter"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as HttpApiBuilder from "effect/http-api/HttpApiBuilder"
import * as HttpApiMiddleware from "effect/http-api/HttpApiMiddleware"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as Operations from "../../domain/api/Operations.ts"
import type * as Endpoint from "../../domain/Endpoint.ts"
import * as Access from "../../domain/grants/Access.ts"
import * as DescribedBytes from "../../domain/kv/DescribedBytes.ts"
import { shareOf } from "../../domain/shares/Shares.ts"
import * as HttpMethods from "../socket/HttpMethods.ts"
import * as KvHttpApi from "./KvHttpApi.ts"
import * as KvHttpHandlers from "./KvHttpHandlers.ts"
import * as LoopbackServer from "./LoopbackServer.ts"
import * as HttpTickets from "./Tickets.ts"
import * as Tokens from "./Tokens.ts"

/** Of one token; a watch is under way until its client leaves. */
const requestsMax = shareOf(LoopbackServer.connectionsMax)

type Answered<A, E, R> = Effect.Effect<A, E | KvHttpApi.NotNow, R>

/** Answers unless the token has its share of requests under way. */
const makeShares = () => {
  const counts = new Map<Tokens.Token, number>()
  const countOf = (token: Tokens.Token) => counts.get(token) ?? 0
  return <A, E, R>(token: Tokens.Token, answered: Effect.Effect<A, E, R>) =>
    Effect.flatMap(HttpServerRequest.HttpServerRequest, (request): Answered<A, E, R> => {
      if (countOf(token) >= requestsMax) {
        const message = `${token.name} has ${requestsMax} requests under way: wait until some are answered, or give each program a token of its own`
        return Effect.fail(new KvHttpApi.NotNow({ error: "TooManyProposals", message }))
      }
      const response = NodeHttpServerRequest.toServerResponse(request)
      // The client has left already: nothing would end the count.
      if (response.destroyed) return answered
      counts.set(token, countOf(token) + 1)
      response.once("close", () => counts.set(token, countOf(token) - 1))
      return answered
    })
}

/** By the role of its operation. An endpoint that has none is for administrators, and so for no token. */
const mayAsk = ({ mayWrite }: Tokens.Token, endpoint: string): boolean =>
  Access.includes(
    mayWrite ? "write" : "read",
    Operations.clientRoleOf(KvHttpApi.operations[endpoint] ?? "")
  )

const noToken = (message: string) =>
  Effect.fail(new KvHttpApi.NoToken({ error: "NoToken", message }))

const callers = (tokens: ReadonlyArray<Tokens.Token>) =>
  Layer.effect(
    KvHttpApi.Caller,
    Effect.map(HttpTickets.HttpTickets, (tickets) => {
      const withinShare = makeShares()
      const answeredTo = <A, E, R>(token: Tokens.Token, answered: Effect.Effect<A, E, R>) =>
        withinShare(token, Effect.provideService(answered, KvHttpApi.CallerToken, token))
      return {
        ticket: (answered, { credential, endpoint }) => {
          const isWatch = endpoint.identifier === "watch"
          const token = isWatch ? tickets.find(Redacted.value(credential)) : undefined
          return token === undefined
            ? noToken("the ticket is not valid")
            : answeredTo(token, answered)
        },
        // Asked last, so that its refusal is the one that is told.
        token: (answered, { credential, endpoint }) => {
          const token = Tokens.find(tokens, Redacted.value(credential))
          if (token === undefined) {
            return noToken(
              endpoint.identifier === "watch"
                ? "send a token: -H 'Authorization: Bearer TOKEN'; or watch with a ticket of the last minute: POST /v1/tickets"
                : "send a token: -H 'Authorization: Bearer TOKEN'"
            )
          }
          if (mayAsk(token, endpoint.identifier)) return answeredTo(token, answered)
          const message = `${token.name} may only read`
          return Effect.fail(new KvHttpApi.NotAllowed({ error: "AccessDenied", message }))
        }
      }
    })
  )

const retrySeconds = 1
/** nginx would keep events until it has a page full of them. */
const passedOnAtOnce = { "cache-control": "no-cache", "x-accel-buffering": "no" }

/** What HTTP asks for beside these statuses. */
const explained = HttpRouter.middleware(
  (answered) =>
    Effect.map(answered, (answer) => {
      if (answer.status === 401) {
        return HttpServerResponse.setHeader(answer, "www-authenticate", "Bearer")
      }
      if (answer.status === 503) {
        return HttpServerResponse.setHeader(answer, "retry-after", String(retrySeconds))
      }
      return answer.headers["content-type"]?.startsWith("text/event-stream") === true
        ? HttpServerResponse.setHeaders(answer, passedOnAtOnce)
        : answer
    }),
  { global: true }
)

const checked = HttpApiMiddleware.layerSchemaErrorTransform(
  KvHttpApi.Checked,
  ({ cause, kind }) => {
    const { path, reason = "it cannot be read" } = DescribedBytes.problemOf(cause.issue)
    const message = `${kind.toLowerCase()}, at ${path}: ${reason}`
    return Effect.fail(new KvHttpApi.Refused({ error: "RequestInvalid", message }))
  }
)

/** A key or a lock may have slashes in its name, whether they are escaped or not. */
const nameInPath = /^(\/v1\/(?:keys|locks)\/)([^?]*)/
const withWholeNames = HttpMiddleware.make((answered) =>
  Effect.updateService(answered, HttpServerRequest.HttpServerRequest, (request) =>
    request.modify({
      url: request.url.replace(nameInPath, (_, path, name) => path + name.replaceAll("/", "%2F"))
    })
  )
)

export interface Options {
  readonly listen: Endpoint.Endpoint
  readonly tokens: ReadonlyArray<Tokens.Token>
  /** By which a proxy asks, beside the names of this machine. */
  readonly hostNames: ReadonlyArray<string>
}

/** Serves until the scope closes; returns what is bound. */
export const serve = ({ hostNames, listen, tokens }: Options) =>
  LoopbackServer.serve(
    listen,
    Layer.mergeAll(
      HttpApiBuilder.layer(KvHttpApi.api, { openapiPath: "/openapi.json" }).pipe(
        Layer.provide(KvHttpHandlers.layer),
        Layer.provide([callers(tokens), checked]),
        Layer.provide(HttpTickets.layer)
      ),
      HttpMethods.others(KvHttpApi.routes),
      explained
    ),
    { bodyBytesMax: KvHttpHandlers.bodyBytesMax, hostNames, middleware: withWholeNames }
  )
