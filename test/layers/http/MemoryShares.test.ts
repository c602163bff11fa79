/** A token that reads late, or sends much, uses only its share of the gateway's memory. */
import { connect } from "node:net"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import * as TestClock from "effect/testing/TestClock"
import { mebibyte } from "../../../src/domain/Limits.ts"
import * as KvHttpServer from "../../../src/layers/http/KvHttpServer.ts"
import * as MemoryShares from "../../../src/layers/http/MemoryShares.ts"
import * as Tokens from "../../../src/layers/http/Tokens.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { Watch } from "../../../src/services/store/Watch.ts"

const [one, other] = ["a-token-of-one-program", "a-token-of-another-program"]
const gets = `{"then":[${Array(4).fill('{"get":{"key":"a"}}')}]}`
const until = Effect.fnUntraced(function* (isMet: () => boolean, stepMillis = 0) {
  while (!isMet())
    yield* Effect.andThen(TestClock.withLive(Effect.sleep(2)), TestClock.adjust(stepMillis))
})

const serve = (store: Layer.Layer<KvStore>) =>
  KvHttpServer.serve({
    listen: { host: "127.0.0.1", port: 0 },
    hostNames: [],
    tokens: [Tokens.make("one", one), Tokens.make("other", other)]
  }).pipe(Effect.provide([store, Layer.mock(Leases, {}), Layer.mock(Watch, {})]))

it.effect.each(["/v1/keys", "/v1/keys/a"])(
  "GET %s counts against its access token's memory share only once the cluster has returned a large result, not while it waits",
  (path) =>
    Effect.gen(function* () {
      let [callCount, value] = [0, undefined as Buffer | undefined]
      const hasLeader = yield* Latch.make(false)
      const read = Effect.suspend(() => {
        callCount += 1
        const entry = {
          key: Buffer.from("a"),
          revision: 1,
          createRevision: 1,
          value: value ?? Buffer.of()
        }
        const answer = { ...entry, entries: [entry] } as never
        return value ? Effect.succeed(answer) : Effect.as(hasLeader.await, answer)
      })
      const { host, port } = yield* serve(
        Layer.mock(KvStore, { get: () => read, range: () => read })
      )
      const ask = (token: string) =>
        Effect.promise(async () => {
          const response = await fetch(`http://${host}:${port}${path}`, {
            headers: { authorization: `Bearer ${token}` }
          })
          await response.arrayBuffer()
          return response.status
        })
      // No answer can leave this connection before its first one.
      const socket = connect(port, host).on("error", () => {})
      const send = Effect.suspend(() => {
        callCount = 0
        socket.write(
          `GET ${path} HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer ${one}\r\n\r\n`.repeat(
            40
          )
        )
        return until(() => callCount === 40)
      })
      yield* send
      value = Buffer.alloc(mebibyte, "x")
      expect(yield* ask(one)).toBe(200)

      yield* send
      const late = yield* Effect.forkChild(ask(one))
      yield* until(() => late.pollUnsafe() !== undefined, 1_000)
      expect([yield* Fiber.join(late), yield* ask(other)]).toEqual([503, 200])

      callCount = 0
      const waiting = yield* Effect.forkChild(ask(one))
      yield* until(() => callCount === 1)
      value = Buffer.from("small")
      expect(yield* ask(one)).toBe(200)
      socket.resume()
      yield* hasLeader.open
      expect([yield* Fiber.join(waiting), callCount]).toEqual([200, 3])
    })
)

it.effect.each([
  { name: "transactions with gets", method: "POST", path: "/v1/txn", body: gets, countMax: 8 },
  {
    name: "puts with large bodies",
    method: "PUT",
    path: "/v1/keys/a",
    body: `{"value":"${"x".repeat(mebibyte - 12)}"}`,
    countMax: 32
  }
])(
  "pending HTTP requests fill only the memory share of their own access token, and free it when they end: $name",
  ({ body, countMax, method, path }) =>
    Effect.gen(function* () {
      let callCount = 0
      const answer = {
        revision: 1,
        createRevision: 1,
        value: Buffer.of(),
        entries: [],
        results: [],
        succeeded: true
      }
      const call = () => (++callCount <= countMax ? Effect.never : Effect.succeed(answer as never))
      const { host, port } = yield* serve(
        Layer.mock(KvStore, { put: call, txn: call, range: () => Effect.never })
      )
      const statusFor = (token: string) =>
        Effect.promise(async () => {
          const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" }
          return (
            await fetch(`http://${host}:${port}${path}`, { method, headers, body: body || null })
          ).status
        })
      const socket = connect(port, host)
      const request = `${method} ${path} HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer ${one}\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\n\r\n${body}`
      socket.write(request.repeat(countMax))
      yield* until(() => callCount === countMax)

      const late = yield* Effect.forkChild(statusFor(one))
      yield* until(() => late.pollUnsafe() !== undefined, 1_000)
      expect([yield* Fiber.join(late), callCount]).toEqual([503, countMax])
      expect(yield* statusFor(other)).toBe(200)
      socket.destroy()
      callCount = 0
      const next = connect(port, host).on("error", () => {})
      next.write(request.repeat(countMax))
      yield* until(() => callCount === countMax)
      next.destroy()
    })
)

it.effect(
  "an HTTP watch reserves memory for an event until the next is requested, and is closed if its client stops reading",
  () =>
    Effect.gen(function* () {
      const roomsOf = MemoryShares.make()
      const watch = Effect.gen(function* () {
        const response = {
          writableLength: 0,
          stall: () => {},
          setTimeout: (_: number, stall: () => void): void =>
            void Object.assign(response, { stall }),
          destroy: (): void => rooms.release()
        }
        const rooms = roomsOf("tickets", response as never)
        const events = MemoryShares.paced(
          Stream.concat(Stream.make(1), Stream.never),
          () => 32 * mebibyte
        )
        const pull = yield* Stream.toPull(
          yield* Effect.provideService(events, MemoryShares.Current, rooms)
        )
        return { response, pull, event: yield* Effect.forkChild(pull, { startImmediately: true }) }
      })
      const [first, second, third] = [yield* watch, yield* watch, yield* watch]
      const servedCount = Effect.map(
        TestClock.adjust(1),
        () => [first, second, third].filter(({ event }) => event.pollUnsafe()).length
      )
      expect(yield* servedCount).toBe(1)
      yield* Effect.forkChild(first.pull)
      expect(yield* servedCount).toBe(2)
      second.response.stall()
      expect(yield* servedCount).toBe(2)
      Object.assign(second.response, { writableLength: 1 }).stall()
      expect(yield* servedCount).toBe(3)
    })
)

it.effect(
  "a request waits for memory while earlier requests of its access token keep finishing, and is refused if none finishes in time",
  () =>
    Effect.gen(function* () {
      const roomsOf = MemoryShares.make()
      const request = Effect.fnUntraced(function* (token: Tokens.Token) {
        const rooms = roomsOf(token, { setTimeout: () => {} } as never)
        const fiber = yield* MemoryShares.reserve("answer", 32 * mebibyte).pipe(
          Effect.provideService(MemoryShares.Current, rooms),
          Effect.forkChild({ startImmediately: true })
        )
        return { end: rooms.release, state: () => fiber.pollUnsafe()?._tag }
      })
      const prompt = yield* Effect.forEach(Array(5).fill(Tokens.make("one", one)), request)
      const late = yield* Effect.forEach(Array(2).fill(Tokens.make("other", other)), request)
      for (const { end } of prompt.slice(0, 3)) {
        yield* TestClock.adjust(8_000)
        end()
      }
      yield* TestClock.adjust(8_000)
      expect(prompt.map(({ state }) => state())).toEqual([...Array(4).fill("Success"), undefined])
      expect(late[1]!.state()).toBe("Failure")
      yield* TestClock.adjust(4_000)
      expect(prompt[4]!.state()).toBe("Failure")
    })
)

it.effect("an answer that waits for unread answers holds up no smaller answer", () =>
  Effect.gen(function* () {
    const [roomsOf, token] = [MemoryShares.make(), Tokens.make("one", one)]
    const requests = yield* Effect.forEach([30, 4, 1], (size) =>
      MemoryShares.reserve("answer", size * mebibyte).pipe(
        Effect.provideService(
          MemoryShares.Current,
          roomsOf(token, { setTimeout: () => {} } as never)
        ),
        Effect.forkChild({ startImmediately: true })
      )
    )
    yield* TestClock.adjust(1)
    expect(requests.map((each) => each.pollUnsafe()?._tag)).toEqual([
      "Success",
      undefined,
      "Success"
    ])
  })
)

it.effect(
  "a chunked upload reserves no memory while it is small, and reserves the maximum body size once it grows large",
  () =>
    Effect.gen(function* () {
      const sizes: Array<number> = []
      const put = (_: unknown, value: Uint8Array) =>
        Effect.sync(() => ({ revision: sizes.push(value.length) }) as never)
      const { host, port } = yield* serve(Layer.mock(KvStore, { put }))
      const chunk = (text: string) => `${text.length.toString(16)}\r\n${text}\r\n`
      const upload = (...chunks: ReadonlyArray<string>) => {
        const socket = connect(port, host).on("error", () => {})
        const state = { socket, response: "" }
        socket.on("data", (bytes) => Object.assign(state, { response: `${bytes}` }))
        socket.write(
          `PUT /v1/keys/a HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer ${one}\r\ncontent-type: application/json\r\ntransfer-encoding: chunked\r\n\r\n${chunks.map(chunk).join("")}`
        )
        return state
      }
      const statusOf = (state: ReturnType<typeof upload>, stepMillis = 0) =>
        Effect.map(
          until(() => state.response !== "", stepMillis),
          () => Number(state.response.split(" ")[1])
        )
      const start = `{"value":"${"x".repeat(60_000)}`
      const large = () => upload(start, "x".repeat(500_000), '"}', "")
      const stalled = Array.from({ length: 8 }, () => upload(start))
      expect(yield* statusOf(large())).toBe(200)
      expect(yield* statusOf(upload(""))).toBe(400)

      for (const { socket } of stalled.slice(0, 4)) socket.write(chunk("x".repeat(10_000)))
      expect(yield* statusOf(upload(start, '"}', ""))).toBe(200)
      expect(yield* statusOf(large(), 1_000)).toBe(503)
      for (const { socket } of stalled) socket.write(chunk('"}') + chunk(""))
      expect(yield* Effect.forEach(stalled, (each) => statusOf(each))).toEqual(Array(8).fill(200))
      expect(sizes.toSorted((a, b) => a - b)).toEqual([
        ...Array(5).fill(60_000),
        ...Array(4).fill(70_000),
        560_000
      ])
    })
)
