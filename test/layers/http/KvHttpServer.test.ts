/** What `sealog http` answers of itself, before it asks a cluster. */
import { request } from "node:http"
import { connect, type Socket } from "node:net"
import { assert, describe, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { NotLeader } from "../../../src/domain/replication/engine/Errors.ts"
import * as KvHttpApi from "../../../src/layers/http/KvHttpApi.ts"
import * as KvHttpServer from "../../../src/layers/http/KvHttpServer.ts"
import * as LoopbackServer from "../../../src/layers/http/LoopbackServer.ts"
import * as HttpTokens from "../../../src/layers/http/Tokens.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { Watch } from "../../../src/services/store/Watch.ts"

const one = "a-token-of-one-program"
const other = "a-token-of-another-program"
const reader = "a-token-that-may-only-read"

/** The key `late` is answered when the test says so, and nobody leads for `leaderless`. */
const served = Effect.gen(function* () {
  const late = yield* Deferred.make<void>()
  const keys: Array<string> = []
  const get = (key: Uint8Array) => {
    const name = Buffer.from(key).toString()
    keys.push(name)
    if (name === "late") return Effect.as(Deferred.await(late), undefined)
    return name === "leaderless"
      ? Effect.fail(new NotLeader({ leader: undefined }))
      : Effect.succeed(undefined)
  }
  const { host, port } = yield* KvHttpServer.serve({
    listen: { host: "127.0.0.1", port: 0 },
    hostNames: [],
    tokens: [
      HttpTokens.make("one", one),
      HttpTokens.make("other", other),
      HttpTokens.make("reader", reader, false)
    ]
  }).pipe(
    Effect.provide([Layer.mock(KvStore, { get }), Layer.mock(Leases, {}), Layer.mock(Watch, {})])
  )
  const ask = (path: string, token = one, method = "GET") =>
    fetch(`http://${host}:${port}${path}`, {
      method,
      headers: { authorization: `Bearer ${token}` }
    })
  return { ask, keys, late, address: { host, port } }
})

describe("the gateway for HTTP", () => {
  it.live("sends WWW-Authenticate with 401, Retry-After with 503, and Allow with 405", () =>
    Effect.gen(function* () {
      const { ask } = yield* served
      yield* Effect.promise(async () => {
        const stranger = await ask("/v1/keys/a", "nobody")
        assert.strictEqual(stranger.status, 401)
        assert.strictEqual(stranger.headers.get("www-authenticate"), "Bearer")
        const leaderless = await ask("/v1/keys/leaderless")
        assert.strictEqual(leaderless.status, 503)
        assert.strictEqual(leaderless.headers.get("retry-after"), "1")
        const posted = await ask("/v1/keys/a", one, "POST")
        assert.strictEqual(posted.status, 405)
        assert.strictEqual(posted.headers.get("allow"), "GET, PUT, DELETE")
        assert.strictEqual((await ask("/v1/nothing", one, "POST")).status, 404)
      })
    }).pipe(Effect.scoped)
  )

  it.live(
    "permits every route to a read-write token, and answers 403 to a read-only token on the routes that write",
    () =>
      Effect.gen(function* () {
        const { ask } = yield* served
        assert.isAbove(KvHttpApi.routes.length, 10)
        yield* Effect.promise(async () => {
          for (const { method, path } of KvHttpApi.routes) {
            const at = path.replaceAll(/:\w+/g, "a")
            const statuses = [await ask(at, one, method), await ask(at, reader, method)].map(
              ({ status }) => status === 403
            )
            const isWrite = method !== "GET" && path !== "/v1/tickets"
            assert.deepStrictEqual(statuses, [false, isWrite], `${method} ${path}`)
          }
        })
      }).pipe(Effect.scoped)
  )

  it.live("accepts the keys `.` and `..`, which a URL path cannot hold, in base64", () =>
    Effect.gen(function* () {
      const { ask, keys } = yield* served
      yield* Effect.promise(async () => {
        for (const key of [".", ".."]) {
          const name = encodeURIComponent(Buffer.from(key).toString("base64"))
          assert.strictEqual((await ask(`/v1/keys/${name}?base64=true`)).status, 404)
        }
      })
      assert.deepStrictEqual(keys, [".", ".."])
    }).pipe(Effect.scoped)
  )

  it.live("answers a new request even if idle connections fill its connection limit", () =>
    Effect.gen(function* () {
      const { address, ask } = yield* served
      const held = Array.from(
        { length: LoopbackServer.connectionsMax },
        () =>
          new Promise<Socket>((resolve) => {
            const socket = connect(address.port, address.host, () => resolve(socket))
            socket.on("error", () => {})
          })
      )
      const sockets = yield* Effect.promise(() => Promise.all(held))
      yield* Effect.addFinalizer(() =>
        Effect.sync(() => {
          for (const socket of sockets) socket.destroy()
        })
      )
      assert.strictEqual((yield* Effect.promise(() => ask("/v1/keys/a"))).status, 404)
    }).pipe(Effect.scoped)
  )

  it.live("limits each token to a quarter of the concurrent requests", () =>
    Effect.gen(function* () {
      const { address, ask, late } = yield* served
      /** Each on a connection of its own. */
      const statuses = Array.from(
        { length: 260 },
        () =>
          new Promise<number | undefined>((resolve, reject) => {
            const headers = { authorization: `Bearer ${one}` }
            const options = { ...address, path: "/v1/keys/late", headers, agent: false as const }
            request(options, (answer) => resolve(answer.resume().statusCode))
              .on("error", reject)
              .end()
          })
      )
      yield* Effect.promise(async () => {
        // Four too many.
        const refused = new Promise<void>((resolve) => {
          let count = 0
          for (const status of statuses) {
            status.then((found) => {
              if (found === 503 && ++count === 4) resolve()
            })
          }
        })
        await refused
        assert.strictEqual((await ask("/v1/keys/a", other)).status, 404)
        const answer = await ask("/v1/keys/a")
        const { error } = (await answer.json()) as { readonly error: string }
        assert.deepStrictEqual([answer.status, error], [503, "TooManyProposals"])
      })
      yield* Deferred.succeed(late, undefined)
      yield* Effect.promise(async () => {
        const found = await Promise.all(statuses)
        assert.strictEqual(found.filter((status) => status === 404).length, 256)
        // Its place is free once the answer has left.
        while ((await ask("/v1/keys/a")).status !== 404);
      })
    }).pipe(Effect.scoped)
  )
})
