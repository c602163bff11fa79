/**
 * Stops the gateway without cutting a write (SPEC §9).
 *
 * A proxy repeats an unanswered `PUT` at another gateway, where a write that was applied fails its own
 * condition. So a request gets an answer, or it is not applied. Proof: `test/layers/http/Drain.test.ts`,
 * `test/e2e/HttpProxy.test.ts`.
 */
import type { Server, ServerResponse } from "node:http"
import { Server as TcpServer } from "node:net"
import { setImmediate as nextTurn } from "node:timers/promises"
import * as NodeHttpServerRequest from "@effect/platform-node/NodeHttpServerRequest"
import * as Effect from "effect/Effect"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as Latch from "effect/Latch"
import type { Connection } from "../base/socket/HttpConnections.ts"
import * as KvHttpApi from "./KvHttpApi.ts"
import type { Listener, Middleware } from "./LoopbackServer.ts"

const millisMax = 5_000
const silenceMillisMax = 250
const pollMillis = 10
/** The length of Node's queue of connections that wait to be accepted. */
const backlogMax = 511

export interface Drain {
  /** Completes when the stop begins. */
  readonly begun: Effect.Effect<void>
  /** Marks the current request as a stream. The stop closes its connection, and its caller resumes it. */
  readonly markEndless: Effect.Effect<void, never, HttpServerRequest.HttpServerRequest>
  /** Starts no request once the stop has begun, because its connection closes after an earlier response. */
  readonly admitting: Middleware
  /** Stops listening, and returns when every request is answered, or after `millisMax`. */
  readonly run: (listener: Listener) => Effect.Effect<void>
}

const notApplied: KvHttpApi.ErrorBody = {
  error: "EndpointUnreachable",
  message: "the gateway is stopping, and has written nothing; send the request again"
}
const outcomeUnknown: KvHttpApi.ErrorBody = {
  error: "WriteOutcomeUnknown",
  message:
    "the gateway stopped before the cluster answered; the write may have been applied, so read before you retry"
}

export function make(): Drain {
  const begun = Latch.makeUnsafe()
  let isReadingBacklog = false
  const endless = new WeakSet<ServerResponse>()

  const closeAfterAnswers = ({ responses, socket }: Connection): void => {
    const last = [...responses].at(-1)
    if (last === undefined) return void socket.destroy()
    if (!last.headersSent) last.setHeader("connection", "close")
    last.once("close", () => socket.destroy())
    for (const response of responses) if (endless.has(response)) response.destroy()
  }
  const finishRequests = Effect.fnUntraced(function* ({ connections, server }: Listener) {
    isReadingBacklog = true
    yield* readBacklog(server)
    const closed = Latch.makeUnsafe()
    // The `close` of an HTTP server would also cut a large answer that is still being sent.
    TcpServer.prototype.close.call(server, () => closed.openUnsafe())
    yield* awaitFirstRequests(connections)
    connections().forEach(closeAfterAnswers)
    begun.openUnsafe()
    yield* closed.await
  })

  return {
    begun: begun.await,
    markEndless: Effect.map(HttpServerRequest.HttpServerRequest, (request) => {
      const response = NodeHttpServerRequest.toServerResponse(request) as ServerResponse
      if (begun.isOpen()) response.destroy()
      else endless.add(response)
    }),
    admitting: (handler) =>
      Effect.suspend(() => {
        if (begun.isOpen()) return Effect.succeed(KvHttpApi.failureResponse(503, notApplied))
        // Each answer brings a busy caller's next request, so the backlog would never become empty.
        return isReadingBacklog
          ? Effect.andThen(Effect.interruptible(begun.await), handler)
          : handler
      }),
    run: (listener) =>
      Effect.timeoutOrElse(finishRequests(listener), {
        duration: millisMax,
        orElse: () =>
          Effect.sync(() => {
            for (const { responses } of listener.connections()) responses.forEach(giveUp)
            // No body may arrive after its request was refused.
            listener.server.closeAllConnections()
          })
      })
  }
}

/**
 * Reads the requests that have already reached this machine. Node accepts one connection in each turn of its
 * event loop, and reads from that connection in the next turn.
 */
const readBacklog = (server: Server): Effect.Effect<void> =>
  Effect.promise(async () => {
    let acceptedCount = 0
    server.on("connection", () => acceptedCount++)
    // The current turn may already have polled its sockets.
    await nextTurn()
    for (let turn = 0, before = -1; turn <= backlogMax && before < acceptedCount; turn++) {
      before = acceptedCount
      await nextTurn()
    }
  })

/** A proxy sends its request a moment after it has connected, and does not repeat a `POST` that is cut. */
const awaitFirstRequests = Effect.fnUntraced(function* (connections: Listener["connections"]) {
  const isSilent = ({ socket }: Connection): boolean => socket.bytesRead === 0
  for (let millis = 0; millis < silenceMillisMax; millis += pollMillis) {
    if (!connections().some(isSilent)) return
    yield* Effect.sleep(pollMillis)
  }
})

/** Answers for a handler that has not finished in time. */
function giveUp(response: ServerResponse): void {
  if (response.headersSent) return
  const { complete, method } = response.req
  // Only a `DELETE` writes without waiting for its body.
  const mayBeApplied = method === "DELETE" || (complete && (method === "PUT" || method === "POST"))
  const headers = { "content-type": "application/json", connection: "close" }
  if (mayBeApplied) response.writeHead(504, headers).end(JSON.stringify(outcomeUnknown))
  else response.writeHead(503, { ...headers, "retry-after": "1" }).end(JSON.stringify(notApplied))
}
