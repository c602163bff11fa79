/** A client that starts before its node waits for it, if it was given a deadline. */
import { once } from "node:events"
import { createServer } from "node:net"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import { keptPorts } from "../../../scripts/processes/KeptPort.ts"
import { connect, Kv, SealogClient } from "../../../src/client.ts"
import { EndpointUnreachable, otherFingerprint } from "../../../src/domain/api/Errors.ts"
import * as Endpoints from "../../../src/layers/client/Endpoints.ts"
import * as Manual from "../../support/Manual.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"
import { servedNodeAt } from "../../support/ServedNode.ts"

const failureOf = (options: SealogClient.Options) =>
  Effect.flip(Effect.scoped(Layer.build(SealogClient.layer(options))))

it.live("the manual's recipe for servers and `connect` wait for a node that starts later", () =>
  Effect.gen(function* () {
    const socketPath = `${yield* temporaryDirectory}/SOCKET`
    const [, recipe] = /### In a server.*?```ts\n(.*?)```/s.exec(Manual.page("embed/clients"))!
    const body = recipe!.replaceAll(/^import .*$/gm, "").replace("]!.", "].")
    const lines: Array<string> = []
    const names = {
      ManagedRuntime: yield* Effect.promise(() => import("effect/ManagedRuntime")),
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
      expect([lines, await connected.getText("visits")]).toEqual([["the request was served"], "1"])
    })
  })
)

it.live.each(["127.0.0.1", "localhost"])("a refused connection to %s names `deadline`", (host) =>
  Effect.gen(function* () {
    const endpoints = [`${host}:${yield* keptPorts(1)}`]
    expect((yield* failureOf({ endpoints })).message).toContain("pass the option `deadline`")
    expect((yield* failureOf({ endpoints, deadline: 50 })).message).toContain("`deadline` of 50 ms")
  })
)

it.live(
  "a node that closes the connection fails the client at once, and gets no advice to wait",
  () =>
    Effect.gen(function* () {
      const [port] = yield* keptPorts(1)
      let count = 0
      const server = createServer((socket) => {
        count += 1
        socket.resume().end()
      })
      yield* Effect.addFinalizer(() => Effect.sync(() => server.close()))
      yield* Effect.promise(() => once(server.listen(port, "127.0.0.1"), "listening"))
      const failure = yield* failureOf({ endpoints: [`127.0.0.1:${port}`], deadline: "1 hour" })
      expect([count, failure.message.includes("deadline")]).toEqual([1, false])
    })
)

it.effect.each([
  { causes: ["connect ECONNREFUSED", "no answer: the connection went silent"], isRetried: true },
  { causes: ["no connection within 3000 ms"], isRetried: true },
  { causes: ["connect ECONNREFUSED", otherFingerprint], isRetried: false }
])("$causes is retried until the deadline: $isRetried", ({ causes, isRetried }) =>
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
