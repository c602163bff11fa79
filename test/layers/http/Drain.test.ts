/**
 * SPEC §9: a gateway that stops answers each request, or does not apply it.
 *
 * The test's clock stands still, so a stop that waits for its time limit never ends.
 */
import { once } from "node:events"
import { connect, type Socket } from "node:net"
import { setImmediate as nextTurn } from "node:timers/promises"
import { describe, expect, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Queue from "effect/Queue"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import * as TestClock from "effect/testing/TestClock"
import type { Revision } from "../../../src/domain/Ids.ts"
import * as SealogClient from "../../../src/layers/client/SealogClient.ts"
import * as LoopbackServer from "../../../src/layers/http/LoopbackServer.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { servedGateway, token } from "../../support/ServedGateway.ts"
import { servedNode } from "../../support/ServedNode.ts"

const revision = 1 as Revision
const body = '{"value":"x"}'
const headOf = (line: string, ...headers: ReadonlyArray<string>) =>
  [
    `${line} HTTP/1.1`,
    "Host: localhost",
    `Authorization: Bearer ${token}`,
    ...headers,
    "\r\n"
  ].join("\r\n")
const putHeadOf = (key: string, ...headers: ReadonlyArray<string>) =>
  headOf(
    `PUT /v1/keys/${key}`,
    "Content-Type: application/json",
    `Content-Length: ${body.length}`,
    ...headers
  )
const putOf = (key: string, ...headers: ReadonlyArray<string>) => putHeadOf(key, ...headers) + body
const statusesOf = (text: string) =>
  [...text.matchAll(/HTTP\/1.1 (\d+)/g)].map(([, status]) => Number(status))

/** A gateway in a scope of its own. `stop` closes that scope in the background. */
const stoppable = Effect.gen(function* () {
  const scope = yield* Scope.fork(yield* Effect.scope)
  const { ask, url } = yield* Scope.provide(servedGateway(), scope)
  const stop = Effect.forkChild(Scope.close(scope, Exit.void), { startImmediately: true })
  return { ask, port: Number(new URL(url).port), stop }
})

/** Each call of the store reports its key in `calls`, and then waits for `release`. */
const served = Effect.gen(function* () {
  const calls = yield* Queue.make<string>()
  const released = yield* Deferred.make<void>()
  const held = <A>(key: Uint8Array, result: A) =>
    Queue.offer(calls, Buffer.from(key).toString()).pipe(
      Effect.andThen(Deferred.await(released)),
      Effect.as(result)
    )
  const large = {
    value: Buffer.alloc(2 ** 23, "a"),
    revision,
    createRevision: revision,
    lease: null
  }
  const { port, stop } = yield* Effect.provide(stoppable, [
    Layer.mock(KvStore, {
      get: (key) => held(key, large),
      put: (key) => held(key, { revision }),
      delete: (key) => held(key, { revision, deleted: true })
    }),
    Layer.mock(Leases, {}),
    Layer.mock(Watch, {
      changes: ({ from }) =>
        from === undefined
          ? Stream.concat(Stream.make({ revision, changes: [] }), Stream.never)
          : Stream.fromEffect(Effect.andThen(Queue.offer(calls, "watch"), Effect.never))
    })
  ])
  const sockets: Array<Socket> = []
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      for (const socket of sockets) socket.destroy()
    })
  )
  /** Opens a connection. `reply` returns all that it has received, once it has closed. */
  const open = (text: string) =>
    Effect.promise(async () => {
      const socket = connect(port, "127.0.0.1").on("error", () => {})
      sockets.push(socket)
      let received = ""
      socket.setEncoding("utf8").on("data", (piece) => (received += piece))
      const [started, closed] = ["data", "close"].map(
        (event) => new Promise((resolve) => socket.once(event, resolve))
      )
      await new Promise((resolve) => socket.write(text, resolve))
      return {
        socket,
        started: Effect.promise(() => started!),
        reply: Effect.promise(() => closed!.then(() => received))
      }
    })
  /** Returns once the stop has begun, which closes an idle connection. */
  const beginStop = Effect.gen(function* () {
    const idle = yield* open(headOf("GET /v1/nothing"))
    yield* idle.started
    const stopping = yield* stop
    yield* idle.reply
    return stopping
  })
  return { beginStop, calls, open, port, release: Deferred.succeed(released, undefined), stop }
})

describe("a gateway that stops", () => {
  for (const headers of [[], ["Expect: 100-continue"], ["Connection: Upgrade", "Upgrade: h2c"]]) {
    it.effect(`answers a write in flight, and accepts no connection [${headers}]`, () =>
      Effect.gen(function* () {
        const { beginStop, calls, open, port, release } = yield* served
        const { reply } = yield* open(putOf("a", ...headers))
        yield* Queue.take(calls)
        const stopping = yield* beginStop
        const [error] = yield* Effect.promise(() => once(connect(port, "127.0.0.1"), "error"))
        expect(error.code).toBe("ECONNREFUSED")
        yield* release
        expect(yield* reply).toMatch(/ 200 OK.*connection: close.*\{"revision":1\}$/s)
        yield* Fiber.join(stopping)
      })
    )
  }

  it.effect("waits neither for idle connections nor for watches", () =>
    Effect.gen(function* () {
      const { beginStop, calls, open } = yield* served
      const keptAlive = yield* open(headOf("GET /v1/nothing"))
      const watch = yield* open(headOf("GET /v1/watch"))
      const startingWatch = yield* open(headOf("GET /v1/watch?revision=1"))
      const halfHead = yield* open("PUT /v1/keys/a HTTP/1.1\r\nHo")
      yield* Effect.all([keptAlive.started, watch.started, Queue.take(calls)])
      yield* Fiber.join(yield* beginStop)
      // A browser would give up after an error status, but it resumes a watch that was cut.
      const replies = yield* Effect.forEach(
        [keptAlive, watch, startingWatch, halfHead],
        ({ reply }) => reply
      )
      expect(replies.map(statusesOf)).toEqual([[404], [200], [], []])
    })
  )

  it.effect("answers the requests that had arrived, but that it had not read yet", () =>
    Effect.gen(function* () {
      const { open, release, stop } = yield* served
      yield* release
      const opening = Array.from({ length: 20 }, (_, at) => open(putOf(`key${at}`)))
      const connections = yield* Effect.all(opening, { concurrency: "unbounded" })
      yield* Fiber.join(yield* stop)
      for (const { reply } of connections) expect(statusesOf(yield* reply)).toEqual([200])
    })
  )

  it.effect("answers the first request of a new connection, and closes one that stays silent", () =>
    Effect.gen(function* () {
      const { calls, open, port, release, stop } = yield* served
      yield* release
      const [late, silent] = [yield* open(""), yield* open("")]
      const stopping = yield* stop
      const isListening = Effect.promise(() => {
        const socket = connect(port, "127.0.0.1")
        return once(socket, "connect").then(
          () => Boolean(socket.destroy()),
          () => false
        )
      })
      yield* Effect.repeat(isListening, { while: Boolean })
      late.socket.write(putOf("late"))
      // Two turns of the event loop let the gateway read the request.
      yield* Effect.promise(() => nextTurn().then(nextTurn))
      yield* TestClock.adjust(250)
      expect(statusesOf(yield* late.reply)).toEqual([200])
      expect(yield* silent.reply).toBe("")
      yield* Fiber.join(stopping)
      expect(yield* Queue.clear(calls)).toEqual(["late"])
    })
  )

  it.effect("answers all pipelined requests in flight, and applies none that arrives later", () =>
    Effect.gen(function* () {
      const { beginStop, calls, open, release } = yield* served
      const { reply, socket } = yield* open(putOf("a") + putHeadOf("b", "Expect: 100-continue"))
      expect(yield* Queue.take(calls)).toBe("a")
      const stopping = yield* beginStop
      socket.write(body + putOf("late"))
      expect(yield* Queue.take(calls)).toBe("b")
      yield* release
      expect(statusesOf(yield* reply)).toEqual([200, 100, 200])
      yield* Fiber.join(stopping)
      expect(yield* Queue.clear(calls)).toEqual([])
    })
  )

  it.effect("sends the rest of a large answer", () =>
    Effect.gen(function* () {
      const { beginStop, open, release } = yield* served
      yield* release
      const { reply, socket, started } = yield* open(headOf("GET /v1/keys/a"))
      socket.once("data", () => socket.pause())
      yield* started
      const stopping = yield* beginStop
      socket.resume()
      expect((yield* reply).slice(-19)).toBe('"createRevision":1}')
      yield* Fiber.join(stopping)
    })
  )

  it.effect("gives up after 5 s, with 504 for a write that may be applied, and otherwise 503", () =>
    Effect.gen(function* () {
      const { beginStop, calls, open } = yield* served
      const connections = yield* Effect.forEach(
        [
          putOf("a"),
          headOf("DELETE /v1/keys/b", "Content-Length: 1"),
          headOf("GET /v1/keys/c"),
          putOf("half").slice(0, -5)
        ],
        open
      )
      yield* Effect.replicateEffect(Queue.take(calls), 3)
      const stopping = yield* beginStop
      yield* TestClock.adjust(4_999)
      expect(stopping.pollUnsafe()).toBeUndefined()
      yield* TestClock.adjust(1)
      yield* Fiber.join(stopping)
      const replies = yield* Effect.forEach(connections, ({ reply }) => reply)
      expect(replies.flatMap(statusesOf)).toEqual([504, 504, 503, 503])
      expect(replies[0]).toContain('"error":"WriteOutcomeUnknown"')
      expect(yield* Queue.clear(calls)).toEqual([])
    })
  )

  it.live("answers a wait for a lock with 409, and the caller keeps its place", () =>
    Effect.gen(function* () {
      const { address } = yield* servedNode
      const client = yield* Layer.build(SealogClient.layer({ endpoints: [address] }))
      const [first, { ask }] = yield* Effect.provideContext(
        Effect.all([stoppable, stoppable]),
        client
      )
      const { key, place, waiting } = yield* Effect.promise(async () => {
        const grant = async () => (await ask("POST /v1/leases", { seconds: 600 })).body.id
        const [holder, lease] = [await grant(), await grant()]
        await ask("POST /v1/locks/job", { lease: holder })
        const { revision: from } = (await ask("POST /v1/tickets", { prefix: "job/" })).body
        const joined = ask(`GET /v1/watch?prefix=job/&revision=${from}`)
        const waiting = first.ask("POST /v1/locks/job", { lease })
        const { changes, revision } = (await joined).body
        return { key: changes[0].key, place: revision, waiting }
      })
      yield* Fiber.join(yield* first.stop)
      yield* Effect.promise(async () => {
        expect(await waiting).toMatchObject({ status: 409, body: { error: "LockHeld" } })
        expect((await ask(`GET /v1/keys/${key}`)).body.createRevision).toBe(place)
      })
    })
  )
})

describe("a gateway that runs", () => {
  it.effect("keeps an idle connection for longer than a proxy does", () =>
    Effect.gen(function* () {
      const { open, release } = yield* served
      yield* release
      const { reply, socket, started } = yield* open(putOf("a"))
      yield* started
      socket.end()
      expect(yield* reply).toContain("Keep-Alive: timeout=130\r\n")
    })
  )

  it.effect("closes kept-alive connections to make room, but none with a write in flight", () =>
    Effect.gen(function* () {
      const { calls, open, release } = yield* served
      const busy = yield* open(putOf("a", "Expect: 100-continue", "Connection: close"))
      yield* Queue.take(calls)
      const idle = yield* Effect.replicateEffect(
        Effect.tap(open(headOf("GET /v1/nothing")), ({ started }) => started),
        LoopbackServer.connectionsMax
      )
      yield* release
      expect(statusesOf(yield* busy.reply)).toEqual([100, 200])
      expect(statusesOf(yield* idle[0]!.reply)).toEqual([404])
    })
  )
})
