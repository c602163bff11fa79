/** A node warns if its host name means loopback. */
import dns from "node:dns"
import { isIP } from "node:net"
import { expect, it, vi } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Scope } from "effect/Scope"
import * as LogOutput from "../../../../src/layers/command/serve/LogOutput.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as Listener from "../../../../src/layers/replication/peer/Listener.ts"
import * as NodeFront from "../../../../src/layers/server/forwarding/NodeFront.ts"
import * as RpcServerSocket from "../../../../src/layers/server/rpc/ServerSocket.ts"
import { ClusterKey } from "../../../../src/services/encryption/ClusterKey.ts"
import * as Stub from "../../../support/ProcessStubServices.ts"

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
