/** SPEC §15: a member can return at a new address, but a copy of a running member cannot replace it. */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as Quiet from "../../scripts/processes/Quiet.ts"
import * as SessionWriters from "../../scripts/processes/SessionWriters.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import { copied as copiedTo } from "../support/CopiedDirectory.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

interface Row {
  readonly nodeName: string
  readonly address: string
  readonly isConnected: boolean
}

/** Returns how the node at this place lists the member with this name. */
const listed = Effect.fnUntraced(function* ({ listen }: ProcessCluster.Place, name: string) {
  const list = yield* Process.sealog("member", "list", "--json", "--endpoint", listen)
  const { members } = Process.json(list) as { readonly members: ReadonlyArray<Row> }
  return members.find(({ nodeName }) => nodeName === name)!
})

describe("a member that restarts at a new peer address", () => {
  it.live(
    "is reached there by the other members during writes, and remembers the address at its next restart",
    () =>
      Effect.gen(function* () {
        const { endpoints, names, ...cluster } = yield* ProcessCluster.start()
        const leader = yield* cluster.leader
        const [moving, other] = names.filter(
          (name) => name !== leader
        ) as ReadonlyArray<string> as [string, string]
        const place = cluster.placeOf(moving)
        const [port, another] = yield* keptPorts(2)
        const [peer, copied] = [`127.0.0.1:${port}`, `127.0.0.1:${another}`]
        const finish = ["upgrade", "finish", "--endpoint", place.listen]
        assert.strictEqual((yield* Process.sealog(...finish)).code, 0)
        const writers = yield* SessionWriters.start([endpoints, endpoints.toReversed()])
        yield* writers.more(5, "the beginning")

        // While the original runs, no member accepts the copy.
        const copy = { ...place, directory: `${place.directory}-copy`, listen: "127.0.0.1:0" }
        copiedTo(place.directory, copy.directory)
        const twin = yield* ProcessCluster.startAt(copy, ["--peer-listen", copied])
        yield* twin.said(/address differs from the address on record/)
        yield* writers.more(5, "the copy")
        const before = yield* listed(cluster.placeOf(leader!), moving)
        assert.deepInclude(before, { address: place.peer, isConnected: true })
        twin.kill("SIGKILL")
        yield* twin.end

        yield* cluster.end(moving, "SIGTERM")
        yield* writers.more(5, "the stop of one")
        const moved = yield* ProcessCluster.serveAt(place, ["--peer-listen", peer])
        const places = names.map(cluster.placeOf)
        yield* answered(
          Effect.filterOrFail(listed(place, moving), ({ address }) => address === peer)
        )
        yield* Quiet.wait(places)
        for (const at of places) assert.strictEqual((yield* listed(at, moving)).address, peer)
        // The quorum now needs the moved member, so writes prove that it is connected to the remaining
        // member.
        yield* cluster.end(other, "SIGKILL")
        yield* writers.more(5, "the loss of another")
        moved.kill("SIGTERM")
        yield* moved.end
        const again = yield* ProcessCluster.serveAt(place)
        assert.strictEqual(JSON.parse(again.readyLine).peer, peer)
        yield* writers.more(5, "its return")
        yield* cluster.restart(other)
        yield* writers.wroteOnce(yield* RpcClientSocket.connect(endpoints))
      })
  )
})
