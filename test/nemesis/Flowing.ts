/**
 * Measures how long a fault keeps the cluster from accepting writes (SPEC §19, I11).
 *
 * Probe writes are sent at a fixed interval, so a probe that waits for a dead node does not delay the next.
 * Each probe has a time-out, which bounds the number in flight at a node.
 */
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Calls from "./Calls.ts"
import type { Nodes } from "./Nodes.ts"
import type { Recorder } from "./Recorder.ts"

const probeMillis = 50
/** With this time-out, at most 30 probes are in flight at one node. */
const answerMillisMax = 1_500

/** Sends writes to the named nodes, and returns the time at which the first one is acknowledged. */
export const again = Effect.fnUntraced(function* (
  nodes: Nodes,
  names: ReadonlyArray<string>,
  recorder: Recorder
) {
  const acknowledgedAt = yield* Deferred.make<number>()
  const put = (client: PlainClient.Client, key: string) =>
    Effect.flatMap(
      recorder.run(
        {
          ...{ client: "flow", isInSession: false },
          writes: [{ _tag: "Put", key, value: key } as const]
        },
        Calls.put(client, key, key)
      ),
      ({ answer }) =>
        answer === undefined ? Effect.void : Deferred.succeed(acknowledgedAt, performance.now())
    )
  const probe = Effect.fnUntraced(function* (name: string) {
    const client = yield* PlainClient.connect(nodes.endpointOf(name))
    for (let at = 1; ; at++) {
      const attempt = put(client, `flow-${name}-${at}`)
      yield* Effect.forkScoped(Effect.timeoutOption(attempt, answerMillisMax))
      yield* Effect.sleep(probeMillis)
    }
  })
  yield* Effect.forEach(names, (name) => Effect.forkScoped(probe(name)), { discard: true })
  return yield* Deferred.await(acknowledgedAt)
}, Effect.scoped)
