/**
 * The assembly of a member in a `MemoryCluster`, for the in-memory layers of `Member`.
 *
 * Proof: `test/layers/node/MemberMemory.test.ts`.
 */

import * as Layer from "effect/Layer"
import type { Csprng } from "../../services/node/Csprng.ts"
import * as SpaceHandOver from "../membership/SpaceHandOver.ts"
import * as MemberChallengeMemory from "../replication/peer/MemberChallengeMemory.ts"
import * as StatePullMemory from "../replication/peer/StatePullMemory.ts"
import * as TransportMemory from "../replication/peer/TransportMemory.ts"
import * as MemberConnectionMemory from "../server/forwarding/MemberConnectionMemory.ts"
import * as CsprngNode from "./CsprngNode.ts"
import type * as EmbeddedNode from "./EmbeddedNode.ts"
import * as MachineKind from "./MachineKind.ts"
import type { MemoryCluster } from "./MemoryCluster.ts"
import * as Node from "./Node.ts"
import * as NodeMemory from "./NodeMemory.ts"
import * as NodeOptions from "./NodeOptions.ts"
import * as NodeParts from "./NodeParts.ts"
import * as OwnNode from "./OwnNode.ts"
import * as ProgramNode from "./ProgramNode.ts"
import * as StartEncryption from "./StartEncryption.ts"

interface Options extends EmbeddedNode.Options {
  readonly cluster: MemoryCluster
  readonly csprng?: Layer.Layer<Csprng> | undefined
}

export const layer = <Machine, Store>(
  kind: MachineKind.MachineKind<Machine, Store>,
  options: Options
) => {
  const { cluster, csprng, nodeName } = options
  const { admission, disk, door, identity, members, network } = cluster.placeOf(nodeName)
  const peers = Layer.merge(
    TransportMemory.layer({ network }),
    MemberChallengeMemory.layer({ network })
  )
  const pull = StatePullMemory.layer({ network })
  const connection = MemberConnectionMemory.layer({ members })
  const serving = Layer.mergeAll(
    MemberConnectionMemory.served({ members }),
    Layer.provide(SpaceHandOver.layer, connection),
    door,
    Node.replayed
  )
  return StartEncryption.layer({ beginSealed: options.beginSealed }).pipe(
    Layer.provideMerge(Layer.merge(kind.program, OwnNode.layer)),
    Layer.provideMerge(serving),
    Layer.provideMerge(kind.frontOver(connection)),
    Layer.provideMerge(kind.missingStore),
    Layer.provideMerge(MachineKind.around(kind, Node.replicaWithParts({ nodeName, peers, pull }))),
    Layer.provideMerge(NodeMemory.stores({ disk })),
    Layer.provide(admission),
    Layer.provideMerge(NodeParts.layerOf(options)),
    Layer.provideMerge(identity),
    Layer.provideMerge(Layer.mergeAll(csprng ?? CsprngNode.layer, NodeOptions.layer(options))),
    ProgramNode.isolatedAs(options)
  )
}
