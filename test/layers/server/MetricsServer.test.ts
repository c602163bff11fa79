/** What probes and scrapers are answered, and when the port closes. */
import { type IncomingMessage, request } from "node:http"
import { request as requestSecurely } from "node:https"
import { connect, type Socket } from "node:net"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Metric from "effect/Metric"
import * as Scope from "effect/Scope"
import { AccessDenied } from "../../../src/domain/membership/grants/Errors.ts"
import type { Unready } from "../../../src/domain/replication/engine/Readiness.ts"
import * as LoopbackOwner from "../../../src/layers/base/socket/LoopbackOwner.ts"
import { NodeHealth } from "../../../src/layers/base/telemetry/NodeHealth.ts"
import * as MetricsServer from "../../../src/layers/server/MetricsServer.ts"
import type { NodeStatus } from "../../../src/services/node/NodeStatus.ts"
import { withRegistry } from "../../support/Scraping.ts"

const loopback = { host: "127.0.0.1", port: 0 }

/** A node that serves clients; `unready` is what its status says. */
const node = (unready: () => Unready | undefined = () => undefined) => {
  const health = new NodeHealth()
  const read = () => ({ unready: unready() }) as ReturnType<NodeStatus["Service"]["read"]>
  health.opened({ read })
  health.serving()
  return health
}

const asked = (
  { address: { host, port } }: MetricsServer.MetricsServer,
  path: "healthz" | "readyz"
) =>
  Effect.promise(async () => {
    const answer = await fetch(`http://${host}:${port}/${path}`)
    assert.strictEqual(answer.headers.get("content-type"), "text/plain; charset=utf-8")
    return `${answer.status} ${(await answer.text()).trim()}`
  })

/** Nobody needs to show anything on this machine. */
const guard: MetricsServer.Guard = {
  isNeededLocally: false,
  keys: { shown: undefined, asked: (_, done) => done(null) },
  refusalOf: () => assert.fail("somebody on this machine was judged"),
  maySeeClients: () => assert.fail("somebody on this machine was judged")
}

const served = (health: NodeHealth) => MetricsServer.serve(loopback, health, guard)

/** Metrics need a key here too, and nobody has one. */
const servedSecurely = MetricsServer.serve(loopback, node(), {
  ...guard,
  isNeededLocally: true,
  refusalOf: () => Effect.succeed(new AccessDenied({ reason: "notProven" }))
})

interface Asking {
  readonly path: string
  readonly method?: string
  readonly host?: string
  readonly isSecure?: boolean
}

/** On a connection of its own. */
const answerTo = (
  { address }: MetricsServer.MetricsServer,
  { host = "localhost", isSecure = false, method = "GET", path }: Asking
) =>
  Effect.promise(async () => {
    const send = isSecure ? requestSecurely : request
    const answer = await new Promise<IncomingMessage>((resolve, reject) => {
      const options = { ...address, path, method, headers: { host }, agent: false as const }
      send({ ...options, rejectUnauthorized: false }, resolve)
        .on("error", reject)
        .end()
    })
    const text = (await answer.toArray()).join("")
    return { status: answer.statusCode, text, allow: answer.headers.allow }
  })

/** As many connections as there may be, on which nothing is sent. */
const heldConnections = ({ address }: MetricsServer.MetricsServer) =>
  Effect.replicateEffect(
    Effect.acquireRelease(
      Effect.promise(
        () =>
          new Promise<Socket>((resolve) => {
            const socket = connect(address.port, address.host, () => resolve(socket))
            socket.on("error", () => {})
          })
      ),
      (socket) => Effect.sync(() => socket.destroy())
    ),
    MetricsServer.connectionsMax
  )

describe("/metrics without authentication", () => {
  it.live.each(["own", "other", "unknown"] as const)(
    "shows the series of clients only to the node's own account, when the account is %s",
    (owner) =>
      Effect.gen(function* () {
        yield* Metric.update(Metric.counter("of_all"), 1)
        yield* Metric.update(Metric.counter("of_one", { attributes: { client: "billing" } }), 1)
        const { text } = yield* answerTo(yield* served(node()), { path: "/metrics" })
        assert.include(text, "of_all 1")
        assert.strictEqual(text.includes("billing"), owner === "own")
      }).pipe(
        Effect.provideService(LoopbackOwner.Current, () => Effect.succeed(owner)),
        withRegistry
      )
  )
})

describe("/healthz", () => {
  it.live("returns 200 while the node runs, even if the node is not ready", () =>
    Effect.gen(function* () {
      let unready: Unready | undefined
      const server = yield* served(node(() => unready))
      assert.strictEqual(yield* asked(server, "healthz"), "200 ok")
      assert.strictEqual(yield* asked(server, "readyz"), "200 ok")
      unready = { reason: "NoLeader", detail: "nobody leads" }
      assert.strictEqual(yield* asked(server, "healthz"), "200 ok")
      assert.strictEqual(yield* asked(server, "readyz"), "503 NoLeader: nobody leads")
    })
  )

  it.live("returns 503 once the node has halted", () =>
    Effect.gen(function* () {
      const server = yield* served(node(() => ({ reason: "Halted", detail: "a disk" })))
      assert.strictEqual(yield* asked(server, "healthz"), "503 halted")
      assert.strictEqual(yield* asked(server, "readyz"), "503 Halted: a disk")
    })
  )

  it.live("returns 503 while the node is shutting down", () =>
    Effect.gen(function* () {
      const health = node()
      const server = yield* served(health)
      health.stopping()
      assert.strictEqual(yield* asked(server, "healthz"), "503 stopping")
      assert.strictEqual(yield* asked(server, "readyz"), "503 stopping")
    })
  )
})

describe("the metrics HTTP server", () => {
  it.live(
    "answers /healthz and /readyz even if idle connections have used up its connection limit",
    () =>
      Effect.gen(function* () {
        for (const isSecure of [false, true]) {
          const server = yield* isSecure ? servedSecurely : served(node())
          yield* heldConnections(server)
          for (const path of ["/healthz", "/readyz"]) {
            const answer = yield* answerTo(server, { path, isSecure })
            assert.deepInclude(answer, { status: 200, text: "ok\n" })
          }
        }
      }).pipe(Effect.scoped)
  )

  it.live(
    "serves /metrics if the Host header is an IP address or localhost, but not if it is another host name",
    () =>
      Effect.gen(function* () {
        const server = yield* served(node(() => ({ reason: "NoLeader", detail: "nobody leads" })))
        for (const host of ["localhost:9464", "127.0.0.1:9464", "10.0.0.1:9090", "[::1]:9464"]) {
          assert.deepInclude(yield* answerTo(server, { path: "/metrics", host }), { status: 200 })
        }
        const host = "evil.example"
        assert.deepInclude(yield* answerTo(server, { path: "/metrics", host }), { status: 421 })
        assert.deepInclude(yield* answerTo(server, { path: "/healthz", host }), { status: 200 })
        const { text } = yield* answerTo(server, { path: "/readyz", host })
        assert.strictEqual(text, "unavailable\n")
      }).pipe(Effect.scoped)
  )

  it.live(
    "answers /metrics with 403 if authentication is required and the client presents no TLS key",
    () =>
      Effect.gen(function* () {
        const server = yield* servedSecurely
        const answer = yield* answerTo(server, { path: "/metrics", isSecure: true })
        assert.deepInclude(answer, { status: 403 })
      }).pipe(Effect.scoped)
  )

  it.live("answers a POST with 405 and an Allow header, and an unknown path with 404", () =>
    Effect.gen(function* () {
      const server = yield* served(node())
      for (const path of ["/metrics", "/healthz", "/readyz"]) {
        const answer = yield* answerTo(server, { path, method: "POST" })
        assert.deepInclude(answer, { status: 405, allow: "GET" })
      }
      assert.deepInclude(yield* answerTo(server, { path: "/other" }), { status: 404 })
    }).pipe(Effect.scoped)
  )

  it.live("shuts down without waiting for a client that never finishes its request", () =>
    Effect.gen(function* () {
      const scope = yield* Scope.make()
      const { address } = yield* Scope.provide(served(node()), scope)
      const socket = connect(address.port, address.host)
      yield* Effect.promise(
        () =>
          new Promise((resolve) => socket.write("GET /metrics HTTP/1.1\r\nHost: x\r\n", resolve))
      )
      const closed = new Promise((resolve) => socket.once("close", resolve))
      socket.on("error", () => {})
      yield* Scope.close(scope, Exit.void)
      yield* Effect.promise(() => closed)
    })
  )
})
