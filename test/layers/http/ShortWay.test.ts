/**
 * The gateway answers a request in the same way with and without its short way.
 *
 * A malformed `traceparent` means nothing, but sends a request through the router. The store sees which way a
 * request took, because only the router provides a `RouteContext`.
 */
import { once } from "node:events"
import { connect, type Socket } from "node:net"
import { setImmediate } from "node:timers/promises"
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as HttpRouter from "effect/http/HttpRouter"
import * as Layer from "effect/Layer"
import * as Queue from "effect/Queue"
import * as Scope from "effect/Scope"
import * as TestClock from "effect/testing/TestClock"
import * as MemoryShares from "../../../src/layers/http/MemoryShares.ts"
import * as Tokens from "../../../src/layers/http/Tokens.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { seedCount } from "../../support/SeedCount.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"
import { servedGateway } from "../../support/ServedGateway.ts"
import type { Kind, Part, Request } from "./RequestParts.ts"
import { hostName, reader, tables, writer } from "./RequestParts.ts"

type Way = "short" | "routed"
type Table = (typeof tables)["get"]

const ways: ReadonlyArray<Way> = ["short", "routed"]
const kinds: ReadonlyArray<Kind> = ["plain", "unusual", "refused"]
const partsOf = (table: Table) => Object.keys(table) as ReadonlyArray<Part>

/** Takes the default of each part that `choose` leaves out. */
const requestOf = (table: Table, choose: (part: Part) => Request[Part] | undefined): Request =>
  Object.fromEntries(
    partsOf(table).map((part) => [
      part,
      choose(part) ?? { kind: "plain", text: table[part].plain[0] }
    ])
  ) as Request

const requestWith = (table: Table, texts: Partial<Record<Part, string>>, kind: Kind = "plain") =>
  requestOf(table, (part) => (texts[part] === undefined ? undefined : { kind, text: texts[part] }))

const eachChoiceAlone = (table: Table): ReadonlyArray<Request> =>
  partsOf(table).flatMap((part) =>
    kinds.flatMap((kind) =>
      table[part][kind].map((text) => requestWith(table, { [part]: text }, kind))
    )
  )

function mixtures(table: Table, seed: number): ReadonlyArray<Request> {
  const { below } = seededNumbers(seed)
  return Array.from({ length: 50 }, () =>
    requestOf(table, (part) => {
      const kind = kinds[below(6) === 0 ? 1 + below(2) : 0]!
      const text = table[part][kind][below(table[part][kind].length)]
      return text === undefined ? undefined : { kind, text }
    })
  )
}

/** The store answers by the name of the key, so it has no state. A call for the key `late` never ends. */
const served = Effect.gen(function* () {
  const calls: Array<{ readonly way: Way; readonly input: unknown }> = []
  const late = yield* Queue.bounded<string>(512)
  const answer = (key: Uint8Array, input: unknown, result: unknown) =>
    Effect.withFiber((fiber): Effect.Effect<unknown, unknown> => {
      const isRouted = Context.getOrUndefined(fiber.context, HttpRouter.RouteContext) !== undefined
      const way = isRouted ? "routed" : "short"
      const hasRooms = fiber.getRef(MemoryShares.Current) !== undefined
      const name = Buffer.from(key).toString()
      calls.push({ way, input: [Buffer.from(key).toString("hex"), hasRooms, input] })
      if (name === "late") {
        const waiting = Effect.andThen(Queue.offer(late, `${way} began`), Effect.never)
        return Effect.onInterrupt(waiting, () => Queue.offer(late, `${way} ended`))
      }
      if (name === "defect") return Effect.die("a bug")
      if (/^([A-Z][a-z]+){2,}$/.test(name)) return Effect.fail({ _tag: name, message: "why" })
      return Effect.succeed(result)
    }) as Effect.Effect<never>
  const revisions = { revision: 7, createRevision: 3 }
  const storedAt = (key: Uint8Array) => {
    const name = Buffer.from(key).toString()
    const value = name === "large" ? Buffer.alloc(70_000, "l") : key
    return name === "missing" ? undefined : { value, lease: null, ...revisions }
  }
  const outcome = { succeeded: true, results: [], revision: 7 }
  const store = Layer.mock(KvStore, {
    get: (key, options) => answer(key, options, storedAt(key)),
    put: (key, value, options) =>
      answer(key, [Buffer.from(value).toString("hex"), options], revisions),
    delete: (key) => answer(key, "delete", { revision: 7, deleted: true }),
    txn: (txn) => answer(txn.onSuccess[0]!.key, JSON.stringify(txn), outcome),
    txnExpiring: (txn) => answer(txn.onSuccess[0]!.key, JSON.stringify(txn), outcome)
  })
  const tokens = [Tokens.make("writer", writer), Tokens.make("reader", reader, false)]
  const { url } = yield* Effect.provide(servedGateway({ hostNames: [hostName], tokens }), [
    store,
    Layer.mock(Leases, {}),
    Layer.mock(Watch, {})
  ])
  return { port: Number(new URL(url).port), calls, late }
})

/** Sends the request on a new connection. The reply has the final status, the headers and the body. */
function send(
  port: number,
  request: Request,
  way: Way
): { socket: Socket; reply: Promise<string> } {
  const { body, delivery, header, host, method, path, token, type } = request
  const isChunked = delivery.text === "chunked"
  const length = body.text.length + (["cut", "stalled"].includes(delivery.text) ? 1 : 0)
  const head = [
    `${method.text} ${path.text} HTTP/1.1`,
    ...[host.text, token.text, type.text, header.text, "Connection: close"],
    isChunked ? "Transfer-Encoding: chunked" : `Content-Length: ${length}`,
    way === "routed" ? "traceparent: none" : ""
  ]
  const chunks = length === 0 ? "" : `${length.toString(16)}\r\n${body.text}\r\n`
  const text = `${head.filter(Boolean).join("\r\n")}\r\n\r\n${isChunked ? `${chunks}0\r\n\r\n` : body.text}`
  const socket = connect({ port, host: "127.0.0.1", noDelay: true }).setEncoding("latin1")
  let received = ""
  const final = () => received.replace("HTTP/1.1 100 Continue\r\n\r\n", "")
  // The gateway may reset a connection whose request it has refused.
  socket.on("data", (piece) => (received += piece)).on("error", () => {})
  const closed = new Promise((resolve) => socket.once("close", resolve))
  const deliver = async () => {
    await once(socket, "connect")
    const slowCount = delivery.text === "slow" ? 6 : 0
    socket.write(text.slice(0, text.length - slowCount), "latin1")
    for (const byte of text.slice(text.length - slowCount)) {
      await setImmediate()
      if (final() === "") socket.write(byte, "latin1")
    }
    if (delivery.text === "cut") socket.end()
    await closed
    // A refusal can overtake a cut body, and the parser may then send a second refusal.
    return final()
      .split(/(?!^)HTTP\/1\.1 400/)[0]!
      .replace(/^Date: .*\r\n/m, "")
  }
  return { socket, reply: deliver() }
}

const statusOf = (reply: string): number => Number(reply.slice(9, 12))

/** Returns the statuses of the requests that took the short way to the store. */
async function compare(
  { calls, port }: Effect.Success<typeof served>,
  requests: ReadonlyArray<Request>
): Promise<ReadonlySet<number>> {
  const statuses = new Set<number>()
  for (const request of requests) {
    const parts = Object.values(request)
    const name = JSON.stringify(parts.map(({ text }) => text.slice(0, 60)))
    const outcomeOf = async (way: Way) => {
      const reply = await send(port, request, way).reply
      const seen = calls.splice(0)
      return { ways: seen.map(({ way }) => way), reply, inputs: seen.map(({ input }) => input) }
    }
    const { ways: taken, ...outcome } = await outcomeOf("short")
    const { ways: forced, ...routed } = await outcomeOf("routed")
    expect(outcome, name).toEqual(routed)
    expect(forced, name).not.toContain("short")
    if (parts.some(({ kind }) => kind === "refused")) {
      expect([Math.floor(statusOf(outcome.reply) / 100), taken], name).toEqual([4, []])
    } else if (parts.some(({ kind }) => kind === "unusual")) {
      const isDenied = statusOf(outcome.reply) === 403 && request.token.text.endsWith(reader)
      if (!isDenied) expect(taken, name).toEqual(["routed"])
    } else {
      expect(taken, name).toEqual(["short"])
      statuses.add(statusOf(outcome.reply))
    }
  }
  return statuses
}

describe.each([
  ["GET", tables.get, [200, 400, 403, 404, 500, 503, 507]],
  ["PUT", tables.put, [200, 400, 403, 500, 503, 504, 507]]
])("with and without the short way, a %s of one key", (_, table, statuses) => {
  it.live("gets the same answer for each spelling, role, refusal and failure", () =>
    Effect.flatMap(served, (gateway) =>
      Effect.promise(async () => {
        expect(await compare(gateway, eachChoiceAlone(table))).toEqual(new Set(statuses))
      })
    )
  )

  const seeds = Array.from({ length: seedCount({ few: 1, all: 10 }) }, (_, at) => at + 1)
  it.live.each(seeds)("gets the same answer for the mixtures of seed %i", (seed) =>
    Effect.flatMap(served, (gateway) =>
      Effect.promise(async () => {
        expect(await compare(gateway, mixtures(table, seed))).toContain(200)
      })
    )
  )

  it.effect("ends when its client disconnects, and when a stop reaches its time limit", () =>
    Effect.gen(function* () {
      const scope = yield* Scope.fork(yield* Effect.scope)
      const { late, port } = yield* Scope.provide(served, scope)
      const request = requestWith(table, { path: "/v1/keys/late" })
      const replies = []
      for (const way of ways) {
        const { socket } = send(port, request, way)
        expect(yield* Queue.take(late)).toBe(`${way} began`)
        socket.destroy()
        expect(yield* Queue.take(late)).toBe(`${way} ended`)
        replies.push(send(port, request, way).reply)
        expect(yield* Queue.take(late)).toBe(`${way} began`)
      }
      yield* Effect.forkChild(Scope.close(scope, Exit.void), { startImmediately: true })
      yield* TestClock.adjust("5 seconds")
      expect((yield* Queue.takeN(late, 2)).toSorted()).toEqual(["routed ended", "short ended"])
      const [short, routed] = yield* Effect.promise(() => Promise.all(replies))
      expect([statusOf(short!), routed]).toEqual([table === tables.get ? 503 : 504, short])
    })
  )
})

it.live("both ways use one share of a token, and count each request once", () =>
  Effect.gen(function* () {
    const { late, port } = yield* served
    const held = requestWith(tables.get, { path: "/v1/keys/late" })
    const sockets = Array.from({ length: 255 }, (_, at) => send(port, held, ways[at % 2]!).socket)
    for (let at = 0; at < 255; at++) yield* Queue.take(late)
    const replyTo = (request: Request, way: Way) =>
      Effect.promise(() => send(port, request, way).reply)
    // The short way passes this request on to the router.
    expect(statusOf(yield* replyTo(requestWith(tables.put, { body: "{" }), "short"))).toBe(400)
    // The gateway asks for a body only after it has counted the request.
    const stalled = requestWith(tables.put, { delivery: "stalled", header: "Expect: 100-continue" })
    sockets.push(send(port, stalled, "short").socket)
    yield* Effect.promise(() => once(sockets.at(-1)!, "data"))
    for (const table of [tables.get, tables.put]) {
      const reply = yield* replyTo(requestWith(table, {}), "short")
      expect(reply).toMatch(/^HTTP\/1.1 503.*retry-after.*256 concurrent requests/s)
      expect(yield* replyTo(requestWith(table, {}), "routed")).toBe(reply)
    }
    const other = requestWith(tables.get, { token: `Authorization: Bearer ${reader}` })
    expect(statusOf(yield* replyTo(other, "short"))).toBe(200)
    for (const socket of sockets) socket.destroy()
  })
)
