/** `replaceMember`, as a program calls it, on a cluster of three processes. */
import { assert, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { until } from "../../../scripts/processes/Cluster.ts"
import { ClusterOperations, NodeName, replaceMember, runProcedure } from "../../../src/client.ts"
import * as Endpoint from "../../../src/domain/Endpoint.ts"
import * as ProcessCluster from "../../support/ProcessCluster.ts"
import { clientAt, nameOf, stopAt } from "./Program.ts"

const members = Effect.flatMap(ClusterOperations, (cluster) => cluster.memberList())

it.live("replaceMember refuses a live member, removes a dead one, and can be run again", () =>
  Effect.gen(function* () {
    const cluster = yield* ProcessCluster.startWithKek()
    const name = yield* cluster.follower
    const other = cluster.names.find((each) => each !== name)!
    const run = yield* clientAt(Endpoint.format(cluster.endpointOf(other)))
    const replace = replaceMember(NodeName.make(name))
    expect((yield* run(Effect.flip(runProcedure(replace))))._tag).toBe("MemberIsThere")

    yield* cluster.end(name, "SIGKILL")
    const disconnected = Effect.map(run(members), (list) =>
      list.find(({ isConnected, nodeName }) => nodeName === name && !isConnected)
    )
    yield* until("the member to be disconnected", disconnected)
    yield* run(stopAt(replace, "remove"))
    expect(yield* run(members)).toHaveLength(3)
    expect((yield* run(stopAt(replace, "invite"))).map(nameOf)).toEqual([
      "check",
      "remove",
      "invite"
    ])
    yield* until(
      "the removal",
      Effect.map(run(members), ({ length }) => length === 2 || undefined)
    )

    const events = yield* run(Stream.runCollect(replace))
    expect(events.map(nameOf)).toEqual(["check", "invite", "Done"])
    const last = events.at(-1)
    assert(last?._tag === "Done")
    expect(last.result).toEqual({
      removed: undefined,
      join: expect.any(String),
      validMillis: 3_600_000
    })
  })
)
