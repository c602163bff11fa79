/** The Sealog side of the comparison: three real sealed nodes, and a client in this process. */
import * as Effect from "effect/Effect"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import type { KvStore } from "../../src/services/requests/KvStore.ts"
import * as Callers from "./Callers.ts"
import * as SealogCluster from "./SealogCluster.ts"
import { counterIn, type Load, type Side } from "./Side.ts"

const callOf = (store: KvStore["Service"], operation: Load["operation"]): Callers.Call => {
  const put = Callers.puttingTo(store)
  const get = Effect.suspend(() => store.get(Callers.anyKey(), { stale: operation === "stale" }))
  if (operation === "put") return put
  if (operation !== "mix") return get
  let callCount = 0
  return Effect.suspend((): Callers.Call => (callCount++ % 2 === 0 ? put : get))
}

/** With `hasPins`, the members talk over TLS, which requires that the cluster's upgrade is finished. */
export const make = Effect.fnUntraced(function* ({ hasPins }: { readonly hasPins: boolean }) {
  const cluster = yield* SealogCluster.start(hasPins ? "members over TLS" : "log sealed")
  const clients = yield* Effect.forEach(SealogCluster.names, (name) =>
    RpcClientSocket.connect(cluster.endpointOf(name))
  )
  const side: Side = {
    name: hasPins ? "sealog" : "sealog at level 1, members without TLS",
    run: ({ callers, operation, seconds }) =>
      Callers.runFor(seconds, { callers, call: callOf(cluster.store, operation) }),
    nodePids: [...cluster.nodes.values()].map(({ pid }) => pid),
    clientPid: process.pid,
    syncs: Effect.map(
      Effect.forEach(clients, ({ nodeReport }) => nodeReport),
      (reports) =>
        reports.reduce(
          (sum, { metrics }) => sum + counterIn(metrics, "sealog_log_sync_seconds_count"),
          0
        )
    )
  }
  return side
})
