/** SPEC §21: a client that holds all connections of an HTTP port does not lock out other clients. */
import { createServer, type ServerResponse } from "node:http"
import { type AddressInfo, connect, type Socket } from "node:net"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as HttpConnections from "../../../../src/layers/base/socket/HttpConnections.ts"

const countMax = 4

/** `/held` is answered by the test. */
const served = Effect.fnUntraced(function* (answersAtOnce: boolean, patienceMillis = 60_000) {
  const held: Array<ServerResponse> = []
  let heldCame = () => {}
  const timeouts = HttpConnections.timeoutsOf(patienceMillis, patienceMillis)
  const server = createServer(timeouts, ({ url }, answer) => {
    if (url !== "/held") return answer.end("now")
    held.push(answer)
    heldCame()
  })
  HttpConnections.limit(server, { countMax, answersAtOnce })
  yield* Effect.acquireRelease(
    Effect.promise(() => new Promise<void>((done) => server.listen(0, "127.0.0.1", done))),
    () => Effect.sync(() => server.close().closeAllConnections())
  )
  const { port } = server.address() as AddressInfo
  const open = (text = "") =>
    Effect.acquireRelease(
      Effect.promise(
        () =>
          new Promise<Socket>((done) => {
            const socket = connect(port, "127.0.0.1", () => socket.write(text, () => done(socket)))
            socket.on("error", () => {})
          })
      ),
      (socket) => Effect.sync(() => socket.destroy())
    )
  const hold = Effect.gen(function* () {
    const came = new Promise<void>((done) => {
      heldCame = done
    })
    const socket = yield* open("GET /held HTTP/1.1\r\nHost: x\r\n\r\n")
    yield* Effect.promise(() => came)
    return socket
  })
  const ask = Effect.promise(async () => {
    const answer = await fetch(`http://127.0.0.1:${port}/`, { headers: { connection: "close" } })
    return answer.text()
  })
  return { ask, held, hold, open }
})

const closed = (socket: Socket) =>
  Effect.promise(
    () =>
      new Promise<void>((done) => {
        if (socket.closed) done()
        else socket.resume().once("close", () => done())
      })
  )
const firstBytes = (socket: Socket) =>
  Effect.promise(
    () => new Promise<string>((done) => socket.once("data", (data) => done(`${data}`)))
  )

describe("the connections of an HTTP server", () => {
  it.live(
    "are closed to admit new connections at the connection limit, the longest idle first",
    () =>
      Effect.gen(function* () {
        const { ask, held, hold, open } = yield* served(false)
        const busy = yield* hold
        const silent = yield* open()
        const slow = yield* open("GET / HTTP/1.1\r\nHost:")
        yield* open()
        assert.strictEqual(yield* ask, "now")
        yield* closed(silent)
        yield* open()
        yield* open()
        yield* closed(slow)
        held[0]!.end("late")
        assert.match(yield* firstBytes(busy), /late/)
      }).pipe(Effect.scoped)
  )

  it.live(
    "stay open at the connection limit if all are busy, but a server that expects only quick requests closes the oldest",
    () =>
      Effect.gen(function* () {
        const patient = yield* served(false)
        const holding = yield* Effect.replicateEffect(patient.hold, countMax)
        yield* closed(yield* patient.open())
        patient.held[0]!.end("late")
        assert.match(yield* firstBytes(holding[0]!), /late/)

        const quick = yield* served(true)
        const [first] = yield* Effect.replicateEffect(quick.hold, countMax)
        assert.strictEqual(yield* quick.ask, "now")
        yield* closed(first!)
      }).pipe(Effect.scoped)
  )

  it.live("are closed if the client does not finish sending its request in time", () =>
    Effect.gen(function* () {
      const { ask, open } = yield* served(false, 100)
      const post = "POST /held HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n1"
      for (const text of ["", "GET / HTTP/1.1\r\nHost:", post]) yield* closed(yield* open(text))
      assert.strictEqual(yield* ask, "now")
    }).pipe(Effect.scoped)
  )
})
