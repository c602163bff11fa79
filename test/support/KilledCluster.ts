/** Three real nodes whose leader is killed repeatedly while the scope is open. */
import * as Effect from "effect/Effect"
import * as Cluster from "../../scripts/processes/Cluster.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"

const names = ["n1", "n2", "n3"]

export const make = Effect.gen(function* () {
  const directory = yield* TemporaryDirectory.make("killed-cluster")
  const cluster = yield* Cluster.start({ directory, names })
  const admin = yield* PlainClient.connect(names.map(cluster.endpointOf))
  yield* admin.call("UpgradeToNewest")
  let kills = 0
  const killing = Effect.gen(function* () {
    const leader = yield* cluster.leader
    yield* cluster.kill(leader)
    kills += 1
    // Wait for another node to become the leader.
    yield* cluster.leader
    yield* cluster.restart(leader)
    // A new leader restarts the timer of every lease. Without this pause, no lease would ever expire.
    yield* Effect.sleep(3_000)
  })
  yield* Effect.forkScoped(Effect.forever(Effect.orDie(killing)))
  return {
    endpoints: names.map((name) => Endpoint.format(cluster.endpointOf(name))),
    kills: () => kills
  }
})
