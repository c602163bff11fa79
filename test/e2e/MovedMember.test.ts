/** SPEC §15: a member can return at a new address, but a copy of a running member cannot replace it. */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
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

/** Waits until this node's member list satisfies the predicate. */
const listed = (listen: string, is: (rows: ReadonlyArray<Row>) => boolean) =>
  answered(
    Effect.gen(function* () {
      const { stdout } = yield* Process.sealog("member", "list", "--json", "--endpoint", listen)
      const { members } = JSON.parse(stdout) as { readonly members: ReadonlyArray<Row> }
      return is(members) ? members : undefined
    })
  )

const at = (rows: ReadonlyArray<Row>, name: string) =>
  rows.find(({ nodeName }) => nodeName === name)!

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
        const before = yield* listed(cluster.placeOf(leader!).listen, (rows) => rows.length === 3)
        assert.deepInclude(at(before, moving), { address: place.peer, isConnected: true })
        twin.kill("SIGKILL")
        yield* twin.end

        yield* cluster.end(moving, "SIGTERM")
        yield* writers.more(5, "the stop of one")
        const moved = yield* ProcessCluster.serveAt(place, ["--peer-listen", peer])
        for (const name of [leader!, other, moving]) {
          const isThere = (rows: ReadonlyArray<Row>) =>
            at(rows, moving).address === peer && rows.every(({ isConnected }) => isConnected)
          yield* listed(cluster.placeOf(name).listen, isThere)
        }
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
