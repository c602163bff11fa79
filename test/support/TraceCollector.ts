/** An OTLP collector on loopback, which records the requests that it receives. */
import { createServer, type IncomingHttpHeaders } from "node:http"
import type { AddressInfo } from "node:net"
import * as Effect from "effect/Effect"
import type * as OtlpTracer from "effect/observability/OtlpTracer"

interface Request {
  readonly path: string | undefined
  readonly headers: IncomingHttpHeaders
  readonly body: string
}

interface Span {
  readonly name: string
  readonly traceId: string
  readonly parentSpanId: string | undefined
}

export const start = Effect.gen(function* () {
  const requests: Array<Request> = []
  const server = createServer((request, response) => {
    let body = ""
    request.on("data", (piece) => {
      body += piece
    })
    request.on("end", () => {
      requests.push({ path: request.url, headers: request.headers, body })
      response.end()
    })
  })
  yield* Effect.acquireRelease(
    Effect.callback<void>(
      (resume) => void server.listen(0, "127.0.0.1", () => resume(Effect.void))
    ),
    () => Effect.sync(() => server.close().closeAllConnections())
  )
  const spans = (): ReadonlyArray<Span> =>
    requests
      .flatMap(({ body }) => (JSON.parse(body) as OtlpTracer.TraceData).resourceSpans)
      .flatMap(({ scopeSpans }) => scopeSpans.flatMap((scope) => scope.spans))
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, requests, spans }
})
