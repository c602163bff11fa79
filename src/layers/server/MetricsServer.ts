/**
 * Serves `GET /metrics` (Prometheus text), `/healthz` and `/readyz` on an HTTP socket of their own. If other
 * machines can reach the address, the server uses HTTPS (SPEC §21).
 *
 * This server starts before the node's client port opens, and stops after that port closes. Health checks
 * therefore get a 503 instead of a connection error while the node shuts down.
 *
 * **Invariants**
 * 1. Neither an unauthorized caller nor a web page can read the metrics.
 * 2. A request for the metrics must not delay a shutdown.
 * 3. A health check must be answered even while other callers hold connections open.
 * 4. A team must not learn the names or the load of other clients. So the series with the label `client` need
 *    a role without keys. On a port without authentication, they need the node's own account or root.
 *
 * Proof: `test/layers/server/MetricsServer.test.ts`, `test/e2e/Metrics.test.ts`,
 * `test/e2e/Certificate.test.ts`.
 */

import { randomBytes } from "node:crypto"
import { createServer, type Server } from "node:http"
import { createServer as createSecureServer } from "node:https"
import type { TLSSocket } from "node:tls"
import * as NodeHttpServer from "@effect/platform-node/NodeHttpServer"
import * as NodeHttpServerRequest from "@effect/platform-node/NodeHttpServerRequest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as HttpRouter from "effect/http/HttpRouter"
import * as HttpServer from "effect/http/HttpServer"
import * as HttpServerRequest from "effect/http/HttpServerRequest"
import * as HttpServerResponse from "effect/http/HttpServerResponse"
import * as Layer from "effect/Layer"
import * as Metric from "effect/Metric"
import * as PrometheusMetrics from "effect/observability/PrometheusMetrics"
import * as Endpoint from "../../domain/Endpoint.ts"
import type { Pin } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import type { AccessDenied } from "../../domain/membership/grants/Errors.ts"
import * as NodeKey from "../../domain/replication/peer/NodeKey.ts"
import { ListenFailure, mayBeBehindMessage } from "../../domain/server/api/Errors.ts"
import * as HttpConnections from "../base/socket/HttpConnections.ts"
import * as HttpHost from "../base/socket/HttpHost.ts"
import * as HttpMethods from "../base/socket/HttpMethods.ts"
import * as LoopbackOwner from "../base/socket/LoopbackOwner.ts"
import * as NodeTls from "../base/socket/NodeTls.ts"
import type { ServerKeys } from "../base/socket/ServerKeys.ts"
import type { NodeHealth, Verdict } from "../base/telemetry/NodeHealth.ts"

/** The maximum number of open connections. A scraper needs only one connection. */
export const connectionsMax = 64

export interface MetricsServer {
  /** The bound address, with the actual port if port 0 was requested. */
  readonly address: Endpoint.Endpoint
}

/** Decides whether a caller may read the metrics, based on the caller's public key. */
export interface Guard {
  readonly keys: Pick<ServerKeys, "asked" | "shown">
  /** Whether callers on this machine must present a key too. */
  readonly isNeededLocally: boolean
  /**
   * Returns `undefined` if the caller may read the metrics, and a refusal otherwise. `pin` is the hash of the
   * caller's public key. `hostName` is the name that the caller used to reach the node.
   */
  readonly refusalOf: (pin: Pin | undefined, hostName: string) => Effect.Effect<Refusal | undefined>
  /** Whether a caller that may read the metrics also gets the series of each client. */
  readonly maySeeClients: (pin: Pin) => boolean
}

/** With `mayBeBehind`, this node cannot tell yet whether the caller has a grant. */
export type Refusal = AccessDenied | "mayBeBehind"

type Health = Pick<NodeHealth, "health" | "readiness">

/**
 * Runs the metrics server until the scope closes. Fails with `ListenFailure` if the address cannot be bound.
 *
 * On a loopback address, every local user can read the metrics by default. Set `guard.isNeededLocally` to
 * make local callers authenticate too.
 */
export const serve = Effect.fnUntraced(function* (
  listen: Endpoint.Endpoint,
  health: Health,
  guard: Guard
) {
  const { host, port } = Endpoint.toBind(listen)
  const isOpen = Endpoint.isLoopback(listen) && !guard.isNeededLocally
  const server = isOpen ? createServer(HttpConnections.timeouts) : secureServer(guard)
  HttpConnections.limit(server, { countMax: connectionsMax, answersAtOnce: true })
  const http = NodeHttpServer.layer(() => server, { host, port })
  const routes = isOpen
    ? routesOf(health, unlessForeign(openMetrics(yield* LoopbackOwner.Current)))
    : routesOf(withoutDetails(health), guardedMetrics(guard))
  const serving = HttpRouter.serve(routes, { disableLogger: true, disableListenLog: true })
  const services = yield* Layer.build(Layer.provideMerge(serving, http)).pipe(
    Effect.mapError(({ cause }) => listenFailure(listen, cause))
  )
  yield* Effect.addFinalizer(() => Effect.sync(() => closeNow(server)))
  const { address } = Context.get(services, HttpServer.HttpServer)
  invariant("port" in address, "a TCP server listens on a port")
  return { address: { host, port: address.port } } satisfies MetricsServer
})

const textWithoutClients = Effect.flatMap(Metric.MetricRegistry, (registry) => {
  const rest = [...registry].filter(([, { attributes }]) => attributes?.client === undefined)
  return Effect.provideService(PrometheusMetrics.format(), Metric.MetricRegistry, new Map(rest))
})

const metricsResponse = (showsClients: boolean) =>
  Effect.map(showsClients ? PrometheusMetrics.format() : textWithoutClients, (body) =>
    HttpServerResponse.text(body, { contentType: "text/plain; version=0.0.4; charset=utf-8" })
  )

const openMetrics = (ownerOf: LoopbackOwner.Lookup) =>
  Effect.flatMap(HttpServerRequest.HttpServerRequest, (request) => {
    const { socket } = NodeHttpServerRequest.toIncomingMessage(request)
    return Effect.flatMap(ownerOf(socket), (owner) => metricsResponse(owner === "own"))
  })

const textResponse = (line: string, status: number) =>
  HttpServerResponse.text(`${line}\n`, { status, contentType: "text/plain; charset=utf-8" })

/** Refuses unknown host names, so that a web page cannot read the answer through DNS rebinding. */
const unlessForeign = <E, R>(answer: Effect.Effect<HttpServerResponse.HttpServerResponse, E, R>) =>
  Effect.flatMap(HttpServerRequest.HttpServerRequest, ({ headers }) =>
    HttpHost.isForeignName(headers.host)
      ? Effect.succeed(textResponse("use an IP address or localhost as the host name", 421))
      : answer
  )

const guardedMetrics = ({ maySeeClients, refusalOf }: Guard) =>
  Effect.flatMap(HttpServerRequest.HttpServerRequest, (request) => {
    const { socket } = NodeHttpServerRequest.toIncomingMessage(request)
    const secure = socket as TLSSocket & { readonly servername?: string | false }
    const certificate = secure.getPeerX509Certificate()
    const pin = certificate && NodeKey.pinOfCertificate(certificate)
    return Effect.flatMap(refusalOf(pin, secure.servername || ""), (refusal) => {
      if (refusal === undefined) return metricsResponse(pin !== undefined && maySeeClients(pin))
      return Effect.succeed(
        refusal === "mayBeBehind"
          ? textResponse(mayBeBehindMessage("this node"), 503)
          : textResponse(refusal.message, 403)
      )
    })
  })

/** Makes the health probes answer only "ok" or "unavailable", because their callers are not authenticated. */
const withoutDetails = (health: Health): Health => ({
  health: () => briefOf(health.health()),
  readiness: () => briefOf(health.readiness())
})
const briefOf = ({ isGood }: Verdict): Verdict => ({ isGood, text: isGood ? "ok" : "unavailable" })

const routesOf = (
  health: Health,
  metrics: Effect.Effect<
    HttpServerResponse.HttpServerResponse,
    never,
    HttpServerRequest.HttpServerRequest
  >
) =>
  Layer.mergeAll(
    HttpMethods.others(
      ["/metrics", "/healthz", "/readyz"].map((path) => ({ method: "GET", path }))
    ),
    HttpRouter.add("GET", "/metrics", metrics),
    HttpRouter.add("GET", "/healthz", probeResponse(health, "health")),
    HttpRouter.add("GET", "/readyz", probeResponse(health, "readiness"))
  )

const probeResponse = (health: Health, probe: keyof Health) =>
  Effect.map(HttpServerRequest.HttpServerRequest, ({ headers }) => {
    const verdict = health[probe]()
    const { isGood, text } = HttpHost.isForeignName(headers.host) ? briefOf(verdict) : verdict
    return textResponse(text, isGood ? 200 : 503)
  })

/** Closes the server even if a client never finishes its request. */
function closeNow(server: Server): void {
  server.close()
  server.closeAllConnections()
}

const listenFailure = (listen: Endpoint.Endpoint, cause: unknown) =>
  new ListenFailure({
    listen: Endpoint.format(listen),
    cause: cause instanceof Error ? cause.message : String(cause)
  })

const handshakeMillisMax = 10_000

/**
 * An HTTPS server that presents the node's current certificate (`ServerKeys`), and requests a certificate
 * from every caller. Until the node has a certificate, the server uses a temporary one, so that health checks
 * still work.
 */
const secureServer = ({ keys }: Guard): Server => {
  /**
   * A temporary TLS key, which the server uses until the real TLS key is available. The real key is derived
   * from a data key, unless the operator provides a certificate.
   */
  const throwaway = NodeTls.shownOf(NodeKey.ofSeed(randomBytes(NodeKey.seedBytes)))
  let current = throwaway
  const server = createSecureServer({
    ...NodeTls.contextOptionsOf(current),
    SNICallback: keys.asked,
    requestCert: true,
    rejectUnauthorized: false,
    handshakeTimeout: handshakeMillisMax,
    ...HttpConnections.timeouts
  })
  // On each new connection, switch to the current certificate if it has changed. `prependListener` makes this
  // run before the handshake starts.
  return server.prependListener("connection", () => {
    const next = keys.shown ?? throwaway
    if (next === current) return
    server.setSecureContext(NodeTls.contextOptionsOf(next))
    current = next
  })
}
