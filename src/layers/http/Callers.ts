/**
 * Decides whether the gateway serves a caller: by its token or ticket, its role, and its shares.
 *
 * Proof: `test/layers/http/KvHttpServer.test.ts`, `ShortWay.test.ts`, `Callers.test.ts`.
 */
import type { ServerResponse } from "node:http"
import type { Socket } from "node:net"
import * as NodeHttpServerRequest from "@effect/platform-node/NodeHttpServerRequest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import type * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as Result from "effect/Result"
import * as Access from "../../domain/membership/grants/Access.ts"
import * as Operations from "../../domain/server/api/Operations.ts"
import { shareOf } from "../../domain/server/shares/Quotas.ts"
import * as KvHttpApi from "./KvHttpApi.ts"
import * as LoopbackServer from "./LoopbackServer.ts"
import * as MemoryShares from "./MemoryShares.ts"
import type * as Tickets from "./Tickets.ts"
import * as Tokens from "./Tokens.ts"

/**
 * A holder loses its lease or blocks a lock if these short requests are refused. So they have their own
 * shares, and a third of the connections, which open watches and lock waits cannot fill.
 */
const urgentEndpoints: ReadonlySet<string> = new Set(["keep", "leave", "revoke"])
/** The maximum number of all other concurrent requests. An open watch counts as one request. */
const allRequestsMax = (2 * LoopbackServer.connectionsMax) / 3
/** The maximum number of concurrent requests per token. It may have as many urgent ones besides. */
const requestsMax = shareOf(allRequestsMax)
/** The maximum number of open watches per ticket. It leaves room for a page that reconnects. */
const ticketWatchesMax = 4

/** Selects the shares that a request uses. */
type Kind = "ordinary" | "ticket" | "urgent"

type Response = HttpServerResponse.HttpServerResponse

/** The callers of one gateway. */
export interface Callers {
  /** Returns the token that matches the credential, if its role may use the endpoint. */
  readonly authorize: (
    credential: string,
    endpoint: string
  ) => Result.Result<Tokens.Token, KvHttpApi.NoToken | KvHttpApi.NotAllowed>
  /** Runs a handler, unless one of the caller's shares is used up. */
  readonly withinShares: <E, R>(
    rights: Tickets.Rights,
    kind: Kind,
    handler: Effect.Effect<Response, E, R>
  ) => Effect.Effect<Response, E, R | HttpServerRequest.HttpServerRequest>
}

export const make = (tokens: ReadonlyArray<Tokens.Token>): Callers => ({
  authorize: (credential, endpoint) => {
    const token = Tokens.find(tokens, credential)
    if (token === undefined) return Result.fail(endpoint === "watch" ? noTokenOrTicket : noToken)
    if (mayAsk(token, endpoint)) return Result.succeed(token)
    const message = `the token ${token.name} is read-only`
    return Result.fail(new KvHttpApi.NotAllowed({ error: "AccessDenied", message }))
  },
  withinShares: makeShares()
})

/** The middleware of the routes. */
export function layer(
  { authorize, withinShares }: Callers,
  tickets: Tickets.Tickets
): Layer.Layer<KvHttpApi.Caller> {
  const handleAs = <E, R>(
    rights: Tickets.Rights,
    kind: Kind,
    handler: Effect.Effect<Response, E, R>
  ) => Effect.provideService(withinShares(rights, kind, handler), KvHttpApi.CallerRights, rights)
  return Layer.succeed(KvHttpApi.Caller, {
    ticket: (handler, { credential, endpoint }) => {
      const isWatch = endpoint.identifier === "watch"
      const rights = isWatch ? tickets.find(Redacted.value(credential)) : undefined
      if (rights === undefined) return Effect.fail(noTokenOrTicket)
      return handleAs(rights, "ticket", handler)
    },
    // The middleware tries the ticket first and the token second. If both are rejected, the caller gets
    // the error about the token.
    token: (handler, { credential, endpoint }) => {
      const token = authorize(Redacted.value(credential), endpoint.identifier)
      if (Result.isFailure(token)) return Effect.fail(token.failure)
      const kind = urgentEndpoints.has(endpoint.identifier) ? "urgent" : "ordinary"
      return handleAs({ token: token.success }, kind, handler)
    }
  })
}

// These errors are created once, because each new error records a stack.
const noToken = new KvHttpApi.NoToken({
  error: "NoToken",
  message: "the request has no valid token. Send a token with -H 'Authorization: Bearer TOKEN'"
})
const noTokenOrTicket = new KvHttpApi.NoToken({
  error: "NoToken",
  message:
    "the request has no valid token or ticket. Send a token with -H 'Authorization: Bearer TOKEN', or get a ticket from POST /v1/tickets and use it within a minute"
})

/**
 * Returns whether the token has the role that the endpoint requires. An endpoint that is missing from
 * `KvHttpApi.operations` requires `admin`, and no token has that role.
 */
const mayAsk = ({ mayWrite }: Tokens.Token, endpoint: string): boolean =>
  Access.includes(
    mayWrite ? "write" : "read",
    Operations.clientRoleOf(KvHttpApi.operations[endpoint] ?? "")
  )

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

const urgentShareOf = ({ name }: Tokens.Token): Share => ({
  holder: `urgent requests of ${name}`,
  countMax: requestsMax,
  refusal: `the token ${name} has reached its limit of ${requestsMax} concurrent renewals and releases: wait for one to finish, or give each program its own token`
})

const gatewayShare: Share = {
  holder: "gateway",
  countMax: allRequestsMax,
  refusal: `the gateway has reached its limit of ${allRequestsMax} concurrent requests: wait for a request to finish, or run another gateway`
}

/** Tickets never use the share of their token, and together they leave half of the requests to tokens. */
const ticketSharesOf = ({ scope, token }: Tickets.Rights): ReadonlyArray<Share> => {
  const share = (holder: Share["holder"], countMax: number, name: string): Share => ({
    holder,
    countMax,
    refusal: `the limit of ${countMax} open watches for ${name} is reached; close a watch, or try again later`
  })
  return [
    share(scope!, ticketWatchesMax, "one ticket"),
    share(`tickets of ${token.name}`, requestsMax, "the tickets of one token"),
    share("tickets", allRequestsMax / 2, "all tickets")
  ]
}

const sharesOf: Readonly<Record<Kind, (rights: Tickets.Rights) => ReadonlyArray<Share>>> = {
  ordinary: ({ token }) => [tokenShareOf(token), gatewayShare],
  ticket: (rights) => [...ticketSharesOf(rights), gatewayShare],
  urgent: ({ token }) => [urgentShareOf(token)]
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

function makeShares(): Callers["withinShares"] {
  const counts = new Map<Share["holder"], number>()
  const roomsOf = MemoryShares.make()
  const add = (shares: ReadonlyArray<Share>, change: number) => {
    for (const { holder } of shares) {
      const count = (counts.get(holder) ?? 0) + change
      if (count === 0) counts.delete(holder)
      else counts.set(holder, count)
    }
  }
  return (rights, kind, handler) =>
    Effect.withFiber((fiber) => {
      // A request that the short way has passed on to the router is already counted.
      if (fiber.getRef(MemoryShares.Current) !== undefined) return handler
      const shares = sharesOf[kind](rights)
      const full = shares.find(({ countMax, holder }) => (counts.get(holder) ?? 0) >= countMax)
      // The refusal is a response. After an error, the middleware would try the next credential instead.
      if (full !== undefined) {
        const failure = { error: "TooManyProposals", message: full.refusal }
        return Effect.succeed(KvHttpApi.failureResponse(503, failure))
      }
      const request = Context.getUnsafe(fiber.context, HttpServerRequest.HttpServerRequest)
      const response = NodeHttpServerRequest.toServerResponse(request) as ServerResponse
      // Do not count the request if the client has already disconnected. No `close` event would follow, so
      // the count would never go down again.
      if (response.destroyed || response.req.socket.destroyed) return Effect.interrupt
      add(shares, 1)
      const rooms = roomsOf(kind === "ticket" ? "tickets" : rights.token, response)
      onClose(response, () => {
        add(shares, -1)
        rooms.release()
      })
      return Effect.map(Effect.provideService(handler, MemoryShares.Current, rooms), (answer) => {
        rooms.answer.settle(answer.body._tag === "Uint8Array" ? answer.body.contentLength : 0)
        return answer
      })
    })
}
