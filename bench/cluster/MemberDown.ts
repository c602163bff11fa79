/** One follower of three is killed while callers write, and comes back: what they notice of it. */
import * as Effect from "effect/Effect"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as Cluster from "../../test/processes/Cluster.ts"
import { electionMillis } from "../../test/processes/ElectionTimeouts.ts"
import * as Callers from "./Callers.ts"
import { lineOf, type Options, type Tell } from "./Scenario.ts"
import * as SealogCluster from "./SealogCluster.ts"

/**
 * Returns when a node keeps pace with the leader: it has applied what was committed at the beginning of a
 * round, in rounds of which the last is shorter than an election time-out (Raft thesis §4.2.1).
 */
const keepsPace = Effect.fnUntraced(function* (
  leader: RpcClientSocket.Client,
  node: RpcClientSocket.Client
) {
  for (;;) {
    const { commitIndex } = yield* leader.status
    const begunAt = performance.now()
    yield* Cluster.until(
      "node that has caught up",
      Effect.map(node.status, ({ appliedIndex }) => (appliedIndex < commitIndex ? undefined : true))
    )
    if (performance.now() - begunAt < electionMillis) return
  }
})

export const run = Effect.fnUntraced(function* (
  { callers, seconds, warmSeconds }: Options,
  tell: Tell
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
      yield* keepsPace(cluster.leaderClient, yield* RpcClientSocket.connect(endpoint))
    })
  )
  const back = yield* writing.during(writing.pause(seconds))
  const { errors, firstFailure } = yield* writing.end

  yield* tell(`member down, ${callers} callers, ${seconds} s each`)
  yield* tell(lineOf("all members", all, all.perSecond))
  yield* tell(lineOf("a follower killed", down, all.perSecond))
  yield* tell(
    lineOf(`catching up, for ${catchingUp.seconds.toFixed(1)} s`, catchingUp, all.perSecond)
  )
  yield* tell(lineOf("all members again", back, all.perSecond))
  return { all, down, catchingUp, back, errors, firstFailure }
})
