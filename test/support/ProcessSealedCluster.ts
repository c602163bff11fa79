/** Three real processes for tests in phase 2, with actions on one node while the other two keep running. */
import { assert } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import type { Launch } from "../../scripts/processes/NodeProcess.ts"
import type { NodeName } from "../../src/domain/Ids.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as OperatedCluster from "./ProcessOperatedCluster.ts"
import * as Process from "./ProcessSealog.ts"

export type Name = NodeName

export type SealedCluster = Effect.Success<ReturnType<typeof start>>

/** Starts the cluster, which stays in phase 0 until `cutOver`. */
export const start = Effect.fnUntraced(function* (launch?: Launch) {
  const { kekFile } = yield* Process.fresh
  const { kekFile: otherKekFile } = yield* Process.fresh
  const cluster = yield* OperatedCluster.start({ kekFile, ...(launch && { launch }) })
  const { endpoints, names } = cluster
  const endpointOf = (name: string) => endpoints[names.indexOf(name as NodeName)]!
  /** Connects a client that uses whichever of these nodes respond. */
  const clientOf = (...nodeNames: ReadonlyArray<string>) =>
    RpcClientSocket.connect(nodeNames.map(endpointOf))
  return {
    ...cluster,
    kekFile,
    otherKekFile,
    clientOf,
    endpointOf,
    directoryOf: (name: string) => cluster.placeOf(name).directory,
    othersThan: (name: string) => names.filter((other) => other !== name),
    cutOver: Effect.gen(function* () {
      const client = yield* clientOf(...names)
      yield* client.enableStorageEnvelope
      const { cutoverIndex } = yield* client.enableRaftEnvelope
      return cutoverIndex
    }).pipe(Effect.scoped),
    /** The name of a node that is not the leader. */
    follower: Effect.map(cluster.leader, (leader) => names.find((name) => name !== leader)!),
    /** Waits until the node's local state has the key, and asserts its value. */
    holds: (name: string, key: string, value: string) =>
      answered(
        Effect.gen(function* () {
          const client = yield* clientOf(name)
          const entry = yield* client.get(key, { stale: true })
          if (entry === undefined) return undefined
          assert.strictEqual(Buffer.from(entry.value).toString(), value)
          return true
        }).pipe(Effect.scoped)
      ),
    /** Transfers leadership to the node and waits until it is the leader. */
    handTo: (name: NodeName) =>
      answered(
        Effect.gen(function* () {
          const client = yield* clientOf(...names)
          yield* client.transferLeadership(name)
          return true
        }).pipe(Effect.scoped)
      )
  }
})
