/** SPEC §15: members can reach each other at the kinds of address that real deployments use. */
import { connect, createServer } from "node:net"
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { json, sealog, stop } from "../support/ProcessSealog.ts"

const live = (name: string, body: () => Effect.Effect<void, unknown, Scope.Scope>) =>
  it.live(name, () => Effect.scoped(body()))

type Three = readonly [ProcessCluster.Place, ProcessCluster.Place, ProcessCluster.Place]

const addressesAt = Effect.fnUntraced(function* ({ listen }: ProcessCluster.Place) {
  const { members } = json(yield* sealog("member", "list", "--json", "--endpoint", listen)) as {
    readonly members: ReadonlyArray<{ readonly address: string }>
  }
  return members.map(({ address }) => address)
})

/** Forwards one port to another, as a container or a router does. */
const mapped = (from: number, to: number) =>
  Effect.acquireRelease(
    Effect.callback<ReturnType<typeof createServer>>((resume) => {
      const server = createServer((near) => {
        const far = connect({ host: "127.0.0.1", port: to })
        for (const socket of [near, far]) socket.on("error", () => {})
        near.pipe(far).pipe(near)
        near.on("close", () => far.destroy())
        far.on("close", () => near.destroy())
      })
      server.listen(from, "127.0.0.1", () => resume(Effect.succeed(server)))
    }),
    (server) => Effect.sync(() => void server.close())
  )

describe("the members of a cluster", () => {
  live("can reach each other over IPv6", () =>
    Effect.gen(function* () {
      const all = (yield* ProcessCluster.places(3)).map((place) => ({
        ...place,
        peer: place.peer.replace("127.0.0.1", "[::1]")
      })) as unknown as Three
      const { nodes } = yield* ProcessCluster.founded(all)
      yield* ProcessCluster.put(all, "a", "1")
      expect(yield* addressesAt(all[0])).toEqual(all.map(({ peer }) => peer))
      yield* stop(nodes[0]!, "SIGKILL")
      yield* ProcessCluster.put(all.slice(1), "b", "2")
    })
  )

  live("can be reached through a forwarded port", () =>
    Effect.gen(function* () {
      const all = (yield* ProcessCluster.places(3)) as unknown as Three
      const [inside] = yield* keptPorts(1)
      const outside = Number(all[2].peer.split(":")[1])
      yield* mapped(outside, inside!)
      const behind = [
        ...["--peer-listen", `127.0.0.1:${inside}`],
        ...["--peer-advertise", all[2].peer]
      ]
      const { nodes } = yield* ProcessCluster.founded(all, (place) =>
        place === all[2] ? behind : []
      )
      yield* ProcessCluster.put(all, "a", "1")
      expect(yield* addressesAt(all[0])).toEqual(all.map(({ peer }) => peer))
      yield* stop(nodes[1]!, "SIGKILL")
      yield* ProcessCluster.put([all[0]], "b", "2")
      // The listening address is a local setting. It does not change the advertised address, even after a
      // restart.
      yield* stop(nodes[2]!, "SIGTERM")
      const again = yield* ProcessCluster.serveAt(all[2], behind)
      assert.strictEqual(JSON.parse(again.readyLine).peer, all[2].peer)
      yield* ProcessCluster.put([all[0]], "c", "3")
    })
  )
})
