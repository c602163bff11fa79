/** A Sealog side of the comparison: three real nodes, with the callers in a separate program. */
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as CallersProcess from "./CallersProcess.ts"
import * as FullHistory from "./FullHistory.ts"
import * as SealogCluster from "./SealogCluster.ts"
import { counterIn, type Side } from "./Side.ts"

/** Starts the nodes. The leader's endpoint comes first. */
export const startNodes = Effect.fnUntraced(function* (
  ...options: Parameters<typeof SealogCluster.start>
) {
  const cluster = yield* SealogCluster.start(...options)
  const clients = yield* Effect.forEach(SealogCluster.names, (nodeName) =>
    RpcClientSocket.connect(cluster.endpointOf(nodeName))
  )
  const followers = SealogCluster.names.filter((nodeName) => nodeName !== cluster.leaderName)
  const endpoints = [cluster.leaderName, ...followers].map(cluster.endpointOf).map(Endpoint.format)
  return {
    endpoints,
    nodePids: [...cluster.nodes.values()].map(({ pid }) => pid),
    syncs: Effect.map(
      Effect.forEach(clients, ({ call }) => call("NodeReport")),
      (reports) =>
        reports.reduce(
          (sum, { metrics }) => sum + counterIn(metrics, "sealog_log_sync_seconds_count"),
          0
        )
    )
  }
})

interface Options {
  /** The `main.js` of another build for the nodes. The callers always run this checkout. */
  readonly program?: string
  /** The size of a history, which is filled first. By default, the cluster has no history. */
  readonly historyMebibytes?: number
}

export const make = Effect.fnUntraced(function* (
  name: string,
  stage: SealogCluster.Stage,
  { historyMebibytes, program }: Options = {}
) {
  const { endpoints, ...nodes } = yield* startNodes(stage, program)
  if (historyMebibytes !== undefined)
    yield* FullHistory.fill(Endpoint.parse(endpoints[0]!)!, historyMebibytes)
  const callers = yield* CallersProcess.start(
    join(import.meta.dirname, "SealogCallers.ts"),
    endpoints
  )
  const side: Side = { name, ...nodes, ...callers }
  return side
})
