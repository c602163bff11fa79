/** A client that starts before its node waits for it, if it was given a deadline. */
import { createConnection, type Socket } from "node:net"
import { TLSSocket } from "node:tls"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import { keptPorts } from "../../../scripts/processes/KeptPort.ts"
import { connect, Kv, SealogClient } from "../../../src/client.ts"
import type { Endpoint } from "../../../src/domain/Endpoint.ts"
import { EndpointUnreachable, otherFingerprint } from "../../../src/domain/server/api/Errors.ts"
import * as NodeTls from "../../../src/layers/base/socket/NodeTls.ts"
import * as Endpoints from "../../../src/layers/client/Endpoints.ts"
import { until } from "../../contracts/Transport.ts"
import { LogLines } from "../../support/LogLines.ts"
import * as Manual from "../../support/Manual.ts"
import { identityOf } from "../../support/NodeIdentities.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"
import { servedNodeAt } from "../../support/ServedNode.ts"
import { rogue } from "../../support/SocketMembers.ts"

const failureOf = (options: SealogClient.Options) =>
  Effect.flip(Effect.scoped(Layer.build(SealogClient.layer(options))))

it.live(
  "`connect`, and the manual's example of a client inside a server, both wait for a node that starts after the client",
  () =>
    Effect.gen(function* () {
      const socketPath = `${yield* temporaryDirectory}/SOCKET`
      const [, recipe] = /### In a server.*?```ts\n(.*?)```/s.exec(Manual.page("embed/clients"))!
      const body = recipe!.replaceAll(/^import .*$/gm, "").replace("]!.", "].")
      const lines: Array<string> = []
      const names = {
        ManagedRuntime: yield* Effect.promise(() => import("effect/ManagedRuntime")),
        Effect,
        Kv,
        SealogClient,
        process: { env: { SEALOG_ENDPOINT: socketPath } },
        console: { log: (line: string) => lines.push(line) }
      }
      const run = new Function(...Object.keys(names), `return (async () => {${body}})()`)
      const server: Promise<void> = run(...Object.values(names))
      const client = connect({ endpoints: [socketPath], deadline: "60 seconds" })
      // The attempts that began earlier have failed by the time this one has.
      expect(yield* failureOf({ endpoints: [socketPath] })).toMatchObject({
        _tag: "EndpointUnreachable"
      })
      yield* servedNodeAt({ socketPath })
      yield* Effect.promise(async () => {
        await server
        await using connected = await client
        expect([lines, await connected.getText("visits")]).toEqual([
          ["the request was served"],
          "1"
        ])
      })
    })
)

it.live.each(["127.0.0.1", "localhost"])(
  "the error for a refused connection to %s mentions the option `deadline`",
  (host) =>
    Effect.gen(function* () {
      const endpoints = [`${host}:${yield* keptPorts(1)}`]
      expect((yield* failureOf({ endpoints })).message).toContain("pass the option `deadline`")
      expect((yield* failureOf({ endpoints, deadline: 50 })).message).toContain(
        "`deadline` of 50 ms"
      )
    })
)

/** Forwards connections as a published port does: it accepts first, and hangs up while it has no target. */
const forwarder = Effect.fnUntraced(function* (hangUp: (socket: Socket) => void) {
  let target: Endpoint | undefined
  const { port, sockets } = yield* rogue((near) => {
    if (target === undefined) return hangUp(near)
    const far = createConnection(target).on("error", () => near.destroy())
    near.on("close", () => far.destroy())
    near.pipe(far).pipe(near)
  })
  const forwardTo = (endpoint: Endpoint) => {
    target = endpoint
  }
  return { endpoints: [`127.0.0.1:${port}`], forwardTo, port, sockets }
})

const close = (socket: Socket) => void socket.resume().end()
const hangUps = {
  closes: close,
  resets: (socket: Socket) => void socket.once("data", () => socket.resetAndDestroy())
}
const credentials = { key: identityOf(1).privateKey, fingerprint: identityOf(2).pin }

it.live.each(["closes", "resets"] as const)(
  "a client with a deadline keeps trying to connect through a proxy that %s its connections",
  (how) =>
    Effect.gen(function* () {
      const { endpoints, forwardTo, sockets } = yield* forwarder(hangUps[how])
      const log = new LogLines()
      const client = yield* Kv.put("a", "1").pipe(
        Effect.provide(SealogClient.layer({ endpoints, deadline: "1 hour" })),
        Effect.provide(Logger.layer([log.logger])),
        Effect.forkChild
      )
      yield* until(() => sockets.length > 3 || client.pollUnsafe() !== undefined)
      forwardTo((yield* servedNodeAt({})).endpoint)
      expect(yield* Fiber.join(client)).toMatchObject({ revision: 1 })
      const advice = { level: "Warn", message: expect.stringContaining("access file") }
      expect(log.all).toMatchObject(how === "closes" ? [advice] : [])
    })
)

it.live(
  "a client without a deadline fails after one attempt if its first connection is closed",
  () =>
    Effect.gen(function* () {
      const { endpoints, sockets } = yield* forwarder(close)
      const log = new LogLines()
      const { message } = yield* Effect.provide(
        failureOf({ endpoints }),
        Logger.layer([log.logger])
      )
      expect(message).toContain("may require an access file")
      expect([sockets.length, log.all]).toEqual([1, []])
    })
)

it.live(
  "a client with an access file keeps trying to connect through a proxy, but gives up at once on a wrong fingerprint",
  () =>
    Effect.gen(function* () {
      const { forwardTo, port, sockets } = yield* forwarder(close)
      const other = yield* rogue((socket) => {
        const keys = NodeTls.keysOf(identityOf(3).privateKey, ["sealog/1"])
        new TLSSocket(socket, { ...keys, isServer: true }).on("error", () => {}).resume()
      })
      const options = { credentials, startMillis: 3_600_000, absenceAdvice: "wait longer" }
      const client = yield* Effect.forkChild(Endpoints.make([{ host: "127.0.0.1", port }], options))
      yield* until(() => sockets.length > 3 || client.pollUnsafe() !== undefined)
      forwardTo({ host: "127.0.0.1", port: other.port })
      const { cause } = yield* Effect.flip(Fiber.join(client))
      expect([cause, other.sockets.length]).toEqual([otherFingerprint, 1])
    })
)

it.effect.each([
  { causes: ["connect ECONNREFUSED", "no answer: the connection went silent"], isRetried: true },
  { causes: ["no connection within 3000 ms"], isRetried: true },
  { causes: ["no answer: it was closed", "an error of a new kind"], isRetried: true },
  { causes: ["connect ECONNREFUSED", otherFingerprint], isRetried: false }
])(
  "a client retries its first connection until the deadline, unless a fingerprint is wrong (causes: $causes, retried: $isRetried)",
  ({ causes, isRetried }) =>
    Effect.gen(function* () {
      let count = 0
      const open = (endpoint: string) => {
        count += 1
        return Effect.fail(
          new EndpointUnreachable({ endpoint, cause: causes[Number(endpoint.at(-1))]! })
        )
      }
      const targets = causes.map((_, port) => ({ host: "n", port }))
      const start = yield* Effect.forkChild(Endpoints.make(targets, { open, startMillis: 5_000 }))
      yield* TestClock.adjust(4_999)
      expect(start.pollUnsafe() === undefined).toBe(isRetried)
      yield* TestClock.adjust(501)
      yield* Effect.flip(Fiber.join(start))
      expect(count > causes.length).toBe(isRetried)
    })
)
