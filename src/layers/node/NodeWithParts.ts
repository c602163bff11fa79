/**
 * The node of `Sealog` for a program that has inner parts of its own: it requires the keystore, the
 * barrier, the wrap flag and the sidecar, where the others bring them.
 *
 * All else is the same assembly, with the same guards and failures. What must never happen: a part that is
 * handed in and not used, because the node has brought one. Proof: `test/layers/node/NodeParts.test.ts`,
 * `test/examples/OwnParts.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import type { StateMachine } from "../../services/requests/StateMachine.ts"
import * as AdmissionAlone from "../admission/AdmissionAlone.ts"
import * as NodeFront from "../front/NodeFront.ts"
import * as TransportNone from "../peer/TransportNone.ts"
import * as KvServices from "../requests/KvServices.ts"
import * as StateMachineKv from "../requests/StateMachineKv.ts"
import * as NodeIdentityFile from "../storage/NodeIdentityFile.ts"
import * as NodeIdentityMemory from "../storage/NodeIdentityMemory.ts"
import * as CsprngNode from "./CsprngNode.ts"
import * as Node from "./Node.ts"
import * as NodeMemory from "./NodeMemory.ts"
import * as NodeOptions from "./NodeOptions.ts"
import type { NodeParts } from "./NodeParts.ts"
import * as ProgramServices from "./ProgramServices.ts"
import type {
  LmdbOptions,
  MemoryOptions,
  Options,
  Services,
  StartFailure,
  Store
} from "./Sealog.ts"

/** A node with your own state machine on LMDB, with one voter. */
export const layer = (
  options: LmdbOptions
): Layer.Layer<Services, StartFailure, NodeParts | StateMachine> =>
  own(options, Node.ownLog).pipe(Layer.provide(onLmdb(options)), Node.isolatedAs(options))

/** A node with the key-value store on LMDB, with one voter. */
export const layerKv = (
  options: LmdbOptions
): Layer.Layer<Services | Store, StartFailure, NodeParts> =>
  ownKv(options, Node.ownLog).pipe(Layer.provide(onLmdb(options)), Node.isolatedAs(options))

/** The memory twin of {@link layer}. `csprng` is not that of the keystore, which is built before. */
export const layerMemory = (
  options: MemoryOptions
): Layer.Layer<Services, StartFailure, NodeParts | StateMachine> =>
  own(options, Node.ownLog).pipe(Layer.provide(inMemory(options)), Node.isolatedAs(options))

/** The memory twin of {@link layerKv}. */
export const layerKvMemory = (
  options: MemoryOptions
): Layer.Layer<Services | Store, StartFailure, NodeParts> =>
  ownKv(options, Node.ownLog).pipe(Layer.provide(inMemory(options)), Node.isolatedAs(options))

/** Whoever is given the node finds in it what was acknowledged before it was opened. */
const replayed = Layer.effectDiscard(Effect.flatMap(RaftEngine, (engine) => engine.replayed))

/** A program's own calls are as patient as those of RPC clients. `log`: what drives it, wherever it is. */
export const own = <Need>(options: Pick<Options, "nodeName">, log: Node.LogParts<Need>) =>
  ProgramServices.layer.pipe(
    Layer.provideMerge(Layer.merge(NodeFront.replica, replayed)),
    Layer.provideMerge(Node.replicaOn(options, log))
  )

export const ownKv = <Need>(options: Pick<Options, "nodeName">, log: Node.LogParts<Need>) =>
  ProgramServices.layerKv.pipe(
    Layer.provideMerge(Layer.merge(NodeFront.layer, replayed)),
    Layer.provideMerge(KvServices.layer),
    Layer.provideMerge(Node.replicaOn(options, log)),
    Layer.provideMerge(StateMachineKv.layer)
  )

/** One voter, no peers. */
export const alone = Layer.mergeAll(TransportNone.layer, AdmissionAlone.layer())

const onLmdb = (options: LmdbOptions) =>
  Layer.mergeAll(NodeIdentityFile.layer(options), alone).pipe(
    Layer.provideMerge(Node.stores(options)),
    Layer.provideMerge(Layer.mergeAll(CsprngNode.layer, NodeOptions.layer(options)))
  )

const inMemory = (options: MemoryOptions) =>
  Layer.mergeAll(NodeMemory.stores(options), NodeIdentityMemory.layer(options), alone).pipe(
    Layer.provideMerge(
      Layer.mergeAll(options.csprng ?? CsprngNode.layer, NodeOptions.layer(options))
    )
  )
