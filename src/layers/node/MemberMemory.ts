/**
 * What a member in memory stands on, and what stands in front of it: the parts of `Member.layerMemory`.
 *
 * Proof: `test/layers/node/MemberMemory.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { NodeName } from "../../domain/Ids.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import type { MemberConnection } from "../../services/front/MemberConnection.ts"
import type { Csprng } from "../../services/node/Csprng.ts"
import type { NodeSettingsInput } from "../../services/node/NodeConfig.ts"
import type { NodeStatus } from "../../services/node/NodeStatus.ts"
import * as SpaceHandOver from "../administration/SpaceHandOver.ts"
import * as KeystoreLive from "../encryption/KeystoreLive.ts"
import * as MemberConnectionMemory from "../front/MemberConnectionMemory.ts"
import * as MemberChallengeMemory from "../peer/MemberChallengeMemory.ts"
import * as TransportMemory from "../peer/TransportMemory.ts"
import * as CsprngNode from "./CsprngNode.ts"
import type { MemoryCluster } from "./MemoryCluster.ts"
import { isolatedAs } from "./Node.ts"
import * as NodeMemory from "./NodeMemory.ts"
import * as NodeOptions from "./NodeOptions.ts"

interface Options {
  readonly cluster: MemoryCluster
  readonly nodeName: NodeName
  readonly settings?: NodeSettingsInput | undefined
  readonly beginSealed?: boolean | undefined
  readonly csprng?: Layer.Layer<Csprng> | undefined
}

/** Its name, and the way to the others. */
export const peered = ({ cluster, nodeName }: Options) => {
  const { network } = cluster.placeOf(nodeName)
  const peers = Layer.merge(
    TransportMemory.layer({ network }),
    MemberChallengeMemory.layer({ network })
  )
  return { nodeName, peers }
}

/** Whoever is given the member finds in it what it had acknowledged before it was opened. */
const replayed = Layer.effectDiscard(Effect.flatMap(RaftEngine, (engine) => engine.replayed))

type Connection = Layer.Layer<MemberConnection, never, NodeStatus>

/** What users call, with the requests of the others served by it too. */
export const inFront = <A, E, R>(
  { cluster, nodeName }: Options,
  frontOver: (connection: Connection) => Layer.Layer<A, E, R>
) => {
  const { door, members } = cluster.placeOf(nodeName)
  const connection = MemberConnectionMemory.layer({ members })
  return Layer.mergeAll(
    MemberConnectionMemory.served({ members }),
    Layer.provide(SpaceHandOver.layer, connection),
    door,
    replayed
  ).pipe(Layer.provideMerge(frontOver(connection)))
}

/** On its disk, with its key, its settings and chance. */
export const grounded =
  (options: Options) =>
  <A, E, R>(member: Layer.Layer<A, E, R>) => {
    const { cluster, csprng, nodeName } = options
    const { admission, disk, identity } = cluster.placeOf(nodeName)
    return member.pipe(
      Layer.provideMerge(NodeMemory.stores({ disk })),
      Layer.provide(Layer.provide(admission, KeystoreLive.layer)),
      Layer.provideMerge(identity),
      Layer.provideMerge(Layer.mergeAll(csprng ?? CsprngNode.layer, NodeOptions.layer(options))),
      isolatedAs(options)
    )
  }
