/** Measures what writing callers notice while a follower in a three-node cluster is killed and restarted. */
import * as Effect from "effect/Effect"
import * as Cluster from "../../scripts/processes/Cluster.ts"
import { electionMillis } from "../../scripts/processes/ElectionTimeouts.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as Callers from "./Callers.ts"
import { lineOf, type Options, type Tell } from "./Scenario.ts"
import * as SealogCluster from "./SealogCluster.ts"

/**
 * Waits until a node has caught up with the leader. In each round, the node applies what was committed when
 * the round began. It has caught up when a round is shorter than an election timeout (Raft thesis §4.2.1).
 */
const awaitCatchUp = Effect.fnUntraced(function* (
  leader: RpcClientSocket.Client,
  node: RpcClientSocket.Client
) {
  for (;;) {
    const { commitIndex } = yield* leader.call("AdminStatus")
    const startedAt = performance.now()
    yield* Cluster.until(
      "node that has caught up",
      Effect.map(node.call("AdminStatus"), ({ appliedIndex }) =>
        appliedIndex < commitIndex ? undefined : true
      )
    )
    if (performance.now() - startedAt < electionMillis) return
  }
})

export const run = Effect.fnUntraced(function* (
  { callers, seconds, warmSeconds }: Options,
  say: Tell
) {
  const cluster = yield* SealogCluster.start("members over TLS")
  const name = SealogCluster.names.find((each) => each !== cluster.leaderName)!
  const writing = yield* Callers.begin({ callers, call: Callers.puttingTo(cluster.store) })
  yield* writing.pause(warmSeconds)
  const all = yield* writing.during(writing.pause(seconds))
  const down = yield* writing.during(Effect.andThen(cluster.kill(name), writing.pause(seconds)))
  const catchingUp = yield* writing.during(
    Effect.gen(function* () {
      const { endpoint } = yield* cluster.restart(name)
      yield* awaitCatchUp(cluster.leaderClient, yield* RpcClientSocket.connect(endpoint))
    })
  )
  const back = yield* writing.during(writing.pause(seconds))
  const { errors, firstFailure } = yield* writing.end

  yield* say(`member down, ${callers} callers, ${seconds} s each`)
  yield* say(lineOf("all members", all, all.perSecond))
  yield* say(lineOf("a follower killed", down, all.perSecond))
  yield* say(
    lineOf(`catching up, for ${catchingUp.seconds.toFixed(1)} s`, catchingUp, all.perSecond)
  )
  yield* say(lineOf("all members again", back, all.perSecond))
  return { all, down, catchingUp, back, errors, firstFailure }
})
