/**
 * Serves `/openapi.json` in a form from which a generated client works with its defaults.
 *
 * Proof: `test/layers/http/OpenApiDocument.test.ts`.
 */
import type { IncomingMessage } from "node:http"
import * as NodeHttpServerRequest from "@effect/platform-node/NodeHttpServerRequest"
import * as Effect from "effect/Effect"
import * as Function from "effect/Function"
import * as HttpRouter from "effect/http/HttpRouter"
import type * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as OpenApi from "effect/http-api/OpenApi"
import type * as Layer from "effect/Layer"
import * as Endpoint from "../../domain/Endpoint.ts"
import * as KvHttpApi from "./KvHttpApi.ts"

/**
 * Leaves the token as the only security scheme. A generated client gives its credential to every scheme, so
 * it would put the token into its URLs as a ticket. The watch lists `ticket` as a parameter.
 */
const documentOf = Function.memoize((api: typeof KvHttpApi.api): OpenApi.OpenAPISpec => {
  const document = structuredClone(OpenApi.fromApi(api))
  const { components, paths } = document
  delete components.securitySchemes.ticket
  const operations = Object.values(paths).flatMap<OpenApi.OpenAPISpecOperation>(Object.values)
  for (const operation of operations) {
    operation.security = operation.security.filter((schemes) => !("ticket" in schemes))
  }
  // The empty requirement says that a watch can do without the token.
  paths["/v1/watch"]!.get!.security.push({})
  return document
})

const proxyHeader = /^(forwarded|via|x-forwarded-.*|x-real-ip)$/

/**
 * Returns the address at which the caller has reached the gateway, because some generators cannot resolve
 * `/`. A client sends its token there, so `/` stands for an address that a proxy has not stated.
 */
function serverUrlOf(request: HttpServerRequest.HttpServerRequest): string {
  const { headers } = request
  const { "x-forwarded-host": host, "x-forwarded-proto": scheme } = headers
  if (host !== undefined && (scheme === "http" || scheme === "https")) {
    return URL.parse(`${scheme}://${host}`)?.origin ?? "/"
  }
  // With its defaults, nginx adds no header, but speaks HTTP/1.0.
  const { httpVersion } = NodeHttpServerRequest.toIncomingMessage(request) as IncomingMessage
  const isProxied =
    httpVersion === "1.0" || Object.keys(headers).some((name) => proxyHeader.test(name))
  const endpoint = Endpoint.parse(headers.host ?? "")
  return !isProxied && endpoint !== undefined && Endpoint.isLoopback(endpoint)
    ? `http://${Endpoint.format(endpoint)}`
    : "/"
}

export const layer: Layer.Layer<never, never, HttpRouter.HttpRouter> = HttpRouter.add(
  "GET",
  "/openapi.json",
  (request) =>
    Effect.sync(() =>
      HttpServerResponse.jsonUnsafe(
        { ...documentOf(KvHttpApi.api), servers: [{ url: serverUrlOf(request) }] },
        // A cache must not pass one caller's address on to another.
        { headers: { "cache-control": "no-store" } }
      )
    )
)
