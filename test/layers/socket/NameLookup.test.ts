/** A node waits for a while if its host name does not resolve yet, and warns if the name means loopback. */
import dns from "node:dns"
import { isIP } from "node:net"
import { expect, it, vi } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import type { Scope } from "effect/Scope"
import * as TestClock from "effect/testing/TestClock"
import { ListenFailure } from "../../../src/domain/api/Errors.ts"
import * as CommandFailure from "../../../src/layers/command/Failure.ts"
import * as LogOutput from "../../../src/layers/command/serve/LogOutput.ts"
import * as NodeFront from "../../../src/layers/front/NodeFront.ts"
import * as NodeConfigLive from "../../../src/layers/node/NodeConfigLive.ts"
import * as Listener from "../../../src/layers/peer/Listener.ts"
import * as RpcServerSocket from "../../../src/layers/rpc/ServerSocket.ts"
import * as NameLookup from "../../../src/layers/socket/NameLookup.ts"
import { ClusterKey } from "../../../src/services/encryption/ClusterKey.ts"
import * as Stub from "../../support/ProcessStubServices.ts"

const failureOf = (cause: string) => new ListenFailure({ listen: "n3.example:7170", cause })
const forNow = failureOf("getaddrinfo EAI_AGAIN n3.example")
const forGood = failureOf("getaddrinfo ENOTFOUND n3.example")

const codeOf = (failure: ListenFailure) => {
  let code: number | undefined
  CommandFailure.teardownOf({ exitCode: undefined })(
    Exit.failCause(Cause.fail(failure)),
    (given) => {
      code = given
    }
  )
  return code
}

it.effect(
  "a node that resolves its listen address retries a temporary DNS failure for a limited time, and does not retry a permanent failure",
  () =>
    Effect.gen(function* () {
      let tries = 0
      const listening = Effect.suspend(() =>
        ++tries < 5 ? Effect.fail(forNow) : Effect.succeed(7)
      )
      const waiting = yield* Effect.forkChild(NameLookup.awaited(listening))
      yield* TestClock.adjust("10 seconds")
      expect(yield* Fiber.join(waiting)).toBe(7)
      expect(yield* Effect.flip(NameLookup.awaited(Effect.fail(forGood)))).toBe(forGood)

      const never = yield* Effect.forkChild(Effect.flip(NameLookup.awaited(Effect.fail(forNow))))
      yield* TestClock.adjust("2 minutes")
      expect(yield* Fiber.join(never)).toBe(forNow)
      expect([codeOf(forNow), codeOf(forGood)]).toEqual([75, 1])
    })
)

/** Makes every host name resolve to `address`, as a line in /etc/hosts would. */
const mapNamesTo = (address: string) => {
  const lookup = (host: string, ...rest: ReadonlyArray<unknown>) => {
    const callback = rest.at(-1) as (...answer: ReadonlyArray<unknown>) => void
    const found = { address: isIP(host) === 0 ? address : host, family: 4 }
    const isAll = (rest[0] as dns.LookupOptions).all === true
    process.nextTick(callback, null, isAll ? [found] : found.address, found.family)
  }
  return Effect.acquireRelease(
    Effect.sync(() => vi.spyOn(dns, "lookup").mockImplementation(lookup)),
    (spy) => Effect.sync(() => spy.mockRestore())
  )
}

const listeners = {
  "--peer-listen": (host: string) =>
    Effect.provide(
      Listener.listen({ host, port: 0 }, () => Effect.void),
      NodeConfigLive.layer({})
    ),
  "--listen": (host: string) =>
    RpcServerSocket.layer({ host, port: 0 }).pipe(
      Layer.provide(NodeFront.layer),
      Layer.provide(
        Stub.layer({ script: { beforeWrite: Effect.void }, proposalTimeoutMillis: 500 })
      ),
      Layer.provide(
        Layer.succeed(ClusterKey, {
          current: () => undefined,
          all: () => [],
          keyIdOf: () => undefined
        })
      ),
      Layer.build
    )
}

it.live.each(["--peer-listen", "--listen"] as const)(
  "a starting node warns if the host name in %s resolves to a loopback address, unless that name is localhost",
  (flag) =>
    Effect.gen(function* () {
      const linesOf = Effect.fnUntraced(function* (host: string, address: string) {
        const lines: Array<string> = []
        const write = (line: string) => void lines.push(line)
        const { layer } = LogOutput.make({ format: "text", isLogged: () => true, write })
        yield* mapNamesTo(address)
        yield* Effect.provide(Effect.asVoid<unknown, unknown, Scope>(listeners[flag](host)), layer)
        return lines
      }, Effect.scoped)
      expect(yield* linesOf("n1.test", "127.0.0.1")).toEqual([
        expect.stringMatching(`n1.test .* 127.0.0.1, .* /etc/hosts, or pass ${flag} 0.0.0.0:[1-9]`)
      ])
      expect(yield* linesOf("n1.test", "0.0.0.0")).toEqual([])
      expect(yield* linesOf("localhost", "127.0.0.1")).toEqual([])
      expect(yield* linesOf("LOCALHOST", "127.0.0.1")).toEqual([])
      expect(yield* linesOf("127.0.0.1", "127.0.0.1")).toEqual([])
    })
)
