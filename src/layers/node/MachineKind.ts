/**
 * Selects whether a node runs the program's own state machine or the key-value store. Every function that
 * assembles a node takes a `MachineKind`. This file contains all the layers that differ between the two
 * kinds. `KvWithMachine` derives a third kind, which runs both.
 *
 * Proof: `test/layers/node/Sealog.test.ts`, `test/layers/base/calls/ServiceSpans.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Level from "../../domain/membership/level/Level.ts"
import * as Expiry from "../../domain/store/expiry/Expiry.ts"
import * as Command from "../../domain/store/kv/Command.ts"
import * as KvMachine from "../../domain/store/kv/KvMachine.ts"
import type { Leases } from "../../services/store/Leases.ts"
import { Replica } from "../../services/store/Replica.ts"
import { StateMachine } from "../../services/store/StateMachine.ts"
import * as ByteArguments from "../base/calls/ByteArguments.ts"
import * as ServiceSpans from "../base/calls/ServiceSpans.ts"
import * as LeadershipLive from "../membership/LeadershipLive.ts"
import * as NodeFront from "../server/forwarding/NodeFront.ts"
import * as KvStoreLive from "../store/KvStoreLive.ts"
import * as KvStoreNone from "../store/KvStoreNone.ts"
import * as LeasesLive from "../store/LeasesLive.ts"
import * as WatchLive from "../store/WatchLive.ts"
import * as DeadHolders from "./DeadHolders.ts"

/**
 * The layers that differ between kinds of node. `Machine` is the state machine service that the kind
 * provides, if any. `Store` is the union of the services that the kind builds on top of `Replica`.
 */
export interface MachineKind<Machine, Store> {
  readonly machine: Layer.Layer<Machine>
  readonly store: Layer.Layer<Store, never, Layer.Services<typeof kvServices>>
  /**
   * On a node without the key-value store, provides stubs that reject key-value, watch and lease requests.
   * Only a node that serves RPCs needs this layer.
   */
  readonly missingStore: Layer.Layer<Exclude<NodeFront.Store, Store>>
  /** Wraps the node's services with forwarding and retries. */
  readonly frontOver: NodeFront.FrontOver<Store>
  /** Adds tracing spans to the services that the embedding program calls, and provides `Leadership`. */
  readonly program: Layer.Layer<
    Layer.Success<typeof program> | Exclude<Store, Leases>,
    never,
    Layer.Services<typeof program> | Store
  >
}

/** The key-value services that a program calls: keys, watches and leases (SPEC §7, §22, §23). */
const kvServices = Layer.mergeAll(
  KvStoreLive.layer,
  WatchLive.layer,
  LeasesLive.layer,
  DeadHolders.layer
)

const kvMachine: Layer.Layer<StateMachine> = Layer.succeed(StateMachine, {
  apply: KvMachine.apply,
  canApply: (request, level) => {
    const command = Command.decode(request)
    if (Result.isFailure(command)) return false
    if (level < Level.expiry && Expiry.isIn(command.success)) return false
    return level >= Level.watchesAndLeases || Command.leaseOf(command.success) === undefined
  },
  read: KvMachine.read
})

const program = Layer.mergeAll(
  LeadershipLive.layer,
  ServiceSpans.administration,
  Layer.effect(
    Replica,
    Effect.map(Replica, (service) => ByteArguments.replica(ServiceSpans.replica(service)))
  )
)

/** The node runs a `StateMachine` that the program provides, and has no key-value store. */
export const custom: MachineKind<never, never> = {
  machine: Layer.empty,
  store: Layer.empty,
  missingStore: KvStoreNone.layer,
  frontOver: NodeFront.replicaOver,
  program
}

/** The node runs the key-value store, with leases and watches. */
export const kv: MachineKind<StateMachine, NodeFront.Store> = {
  machine: kvMachine,
  store: kvServices,
  missingStore: Layer.empty,
  frontOver: NodeFront.layerOver,
  program: Layer.merge(program, ServiceSpans.store)
}

/** Completes a node: adds the state machine below `replica`, and the key-value services (if any) above it. */
export const around = <Machine, Store, A, E, R>(
  kind: MachineKind<Machine, Store>,
  replica: Layer.Layer<A, E, R>
) => kind.store.pipe(Layer.provideMerge(replica), Layer.provideMerge(kind.machine))
