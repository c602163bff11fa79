/** A whole node with a disk in memory, which reaches its peers over real sockets. */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import type { Endpoint } from "../../src/domain/Endpoint.ts"
import type * as BootstrapList from "../../src/domain/replication/peer/BootstrapList.ts"
import * as TelemetryLive from "../../src/layers/base/telemetry/TelemetryLive.ts"
import * as KekProviderNone from "../../src/layers/encryption/keys/KekProviderNone.ts"
import * as CsprngNode from "../../src/layers/node/CsprngNode.ts"
import * as AdmissionBootstrap from "../../src/layers/node/joining/AdmissionBootstrap.ts"
import * as Node from "../../src/layers/node/Node.ts"
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"
import * as NodeMemory from "../../src/layers/node/NodeMemory.ts"
import * as MemberChallengeSocket from "../../src/layers/replication/peer/MemberChallengeSocket.ts"
import * as TransportSocket from "../../src/layers/replication/peer/TransportSocket.ts"
import type { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"
import type { NodeSettings } from "../../src/services/node/NodeConfig.ts"
import { Applier } from "../../src/services/replication/Applier.ts"
import { RaftEngine } from "../../src/services/replication/RaftEngine.ts"
import { NodeIdentity } from "../../src/services/storage/NodeIdentity.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { replicaKvOver } from "./MemoryNode.ts"
import { identityOf } from "./NodeIdentities.ts"

export interface Options {
  readonly settings?: Partial<NodeSettings>
  /** Where the node listens, if its address in the list belongs to a proxy. */
  readonly listen?: Endpoint
}

const nodeLayer = (
  list: BootstrapList.BootstrapList,
  at: number,
  disk: MemoryDisk,
  options: Options
) => {
  const { address: reachedAt, nodeName } = list[at]!
  const { listen = reachedAt } = options
  const settings = NodeConfigLive.layer({
    peerBackoffMillis: { min: 1, max: 50 },
    ...options.settings
  })
  const telemetry = TelemetryLive.layer({ nodeName, groupId: Node.groupId })
  const admission = AdmissionBootstrap.layer({ list, listen, own: nodeName, hasKek: false })
  const transport = TransportSocket.layer({
    listen,
    reachedAt,
    clientEndpoint: Effect.succeed(undefined)
  })
  const peers = Layer.merge(transport, MemberChallengeSocket.layer)
  return replicaKvOver({ nodeName, peers }).pipe(
    Layer.provide(Layer.provide(admission, telemetry)),
    Layer.provide(NodeMemory.stores({ disk })),
    Layer.provide(Layer.succeed(NodeIdentity, identityOf(at + 1))),
    Layer.provide(Layer.mergeAll(KekProviderNone.layer, CsprngNode.layer, settings)),
    Node.isolated
  )
}

/** A node that runs until it is stopped. */
export const open = Effect.fnUntraced(function* (
  list: BootstrapList.BootstrapList,
  at: number,
  disk: MemoryDisk,
  options: Options
) {
  const scope = yield* Effect.acquireRelease(Scope.make(), (scope) => Scope.close(scope, Exit.void))
  const context = yield* Layer.buildWithScope(nodeLayer(list, at, disk, options), scope)
  return {
    engine: Context.get(context, RaftEngine),
    applier: Context.get(context, Applier),
    store: Context.get(context, KvStore),
    stop: Scope.close(scope, Exit.void)
  }
})
