/**
 * A node to embed in a program. It has the same layers as `sealog serve`, but exposes only the services whose
 * API is stable.
 *
 * The LMDB layer and the memory layer are interchangeable. Both provide {@link Services}, and both require
 * only a state machine and a KEK provider.
 *
 * Two nodes in one program never share a keystore or any other part (see `NodeParts`).
 * Proof: `test/layers/node/Sealog.test.ts`, `test/examples/Embedded.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Config from "effect/Config"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { DataDirectoryFailure } from "../../domain/storage/Errors.ts"
import type { KekProvider } from "../../services/encryption/KekProvider.ts"
import { Replica } from "../../services/store/Replica.ts"
import type { StateMachine } from "../../services/store/StateMachine.ts"
import { HasOtherMembers } from "../replication/peer/TransportNone.ts"
import * as DataDirectoryLock from "../storage/DataDirectoryLock.ts"
import * as CsprngNode from "./CsprngNode.ts"
import type {
  LmdbOptions,
  MachineOptions,
  MemoryOptions,
  Options,
  Services,
  StartFailure,
  Store
} from "./EmbeddedNode.ts"
import * as Node from "./Node.ts"
import { NodeHalted } from "./NodeHalted.ts"
import * as NodeOptions from "./NodeOptions.ts"
import * as NodeParts from "./NodeParts.ts"
import * as NodeWithParts from "./NodeWithParts.ts"
import type { OwnNode } from "./OwnNode.ts"

export type { LmdbOptions, MachineOptions, MemoryOptions, Options, Services, StartFailure, Store }

/**
 * Opens a single node that runs your own state machine, and stores its data in a directory. Use `Replica` to
 * propose and read. For a cluster of several nodes, use `Member.layer`.
 */
export const layer = (
  options: LmdbOptions
): Layer.Layer<OwnNode | Services, StartFailure, StateMachine | KekProvider> =>
  withOwnParts(options, NodeWithParts.layer(options))

/**
 * Opens a single node that runs the key-value store, and stores its data in a directory. For a cluster of
 * several nodes, use `Member.layerKv`.
 *
 * @example
 * ```ts
 * const node = Sealog.layerKv({ directory: "data", nodeName: NodeName.make("n1") }).pipe(
 *   Layer.provide(KekProviderNone.layer)
 * )
 * const program = Kv.put("greeting", "hello").pipe(Effect.provide(node))
 * ```
 */
export const layerKv = (
  options: LmdbOptions
): Layer.Layer<OwnNode | Services | Store, StartFailure, KekProvider> =>
  withOwnParts(options, NodeWithParts.layerKv(options))

/**
 * Like {@link layer}, but reads the options from the configuration, for example with `Config.String("DATA")`.
 */
export const layerConfig = (
  options: Config.Wrap<LmdbOptions>
): Layer.Layer<OwnNode | Services, StartFailure | Config.ConfigError, StateMachine | KekProvider> =>
  Layer.unwrap(Effect.map(Config.unwrap(options), layer))

/** Like {@link layerKv}, but reads the options from the configuration. */
export const layerKvConfig = (
  options: Config.Wrap<LmdbOptions>
): Layer.Layer<OwnNode | Services | Store, StartFailure | Config.ConfigError, KekProvider> =>
  Layer.unwrap(Effect.map(Config.unwrap(options), layerKv))

/**
 * The in-memory version of {@link layer}. It runs the same safety checks and fails with the same errors, but
 * uses neither files nor real time.
 */
export const layerMemory = (
  options: MemoryOptions
): Layer.Layer<OwnNode | Services, StartFailure, StateMachine | KekProvider> =>
  withOwnParts(options, NodeWithParts.layerMemory(options))

/** The in-memory version of {@link layerKv}. */
export const layerKvMemory = (
  options: MemoryOptions
): Layer.Layer<OwnNode | Services | Store, StartFailure, KekProvider> =>
  withOwnParts(options, NodeWithParts.layerKvMemory(options))

/**
 * Opens a single node that runs both the key-value store and your own state machine. Use `Replica` to send
 * requests to your machine. The machine and the store work on the same set of stored keys; see
 * {@link MachineOptions}.
 *
 * This layer can open a data directory that was created with {@link layerKv}. Never use it on a directory
 * that was created with {@link layer}.
 */
export const layerKvWithMachine = (
  options: LmdbOptions & MachineOptions
): Layer.Layer<OwnNode | Services | Store, StartFailure, StateMachine | KekProvider> =>
  withOwnParts(options, NodeWithParts.layerKvWithMachine(options))

/** The in-memory version of {@link layerKvWithMachine}. */
export const layerKvWithMachineMemory = (
  options: MemoryOptions & MachineOptions
): Layer.Layer<OwnNode | Services | Store, StartFailure, StateMachine | KekProvider> =>
  withOwnParts(options, NodeWithParts.layerKvWithMachineMemory(options))

/** Builds a fresh set of the default parts for each node. */
const withOwnParts = <A, E, R>(
  options: Options & Pick<MemoryOptions, "csprng"> & { readonly directory?: string },
  node: Layer.Layer<A, E, R>
) =>
  node.pipe(
    refuseMember(options.directory),
    Layer.provide(NodeParts.layer),
    Layer.provide(Layer.effectDiscard(DataDirectoryLock.requirePlatform(options.directory))),
    Layer.provide(options.csprng ?? CsprngNode.layer),
    Layer.provide(Layer.effectDiscard(NodeOptions.checkName(options))),
    Node.isolatedAs(options)
  )

/** Reports a member's directory with a tag that programs already handle. */
const refuseMember =
  (directory = "in memory") =>
  <A, E, R>(node: Layer.Layer<A, E, R>): Layer.Layer<A, E | DataDirectoryFailure, R> =>
    Layer.catchCause(node, (failure) => {
      const cause = Cause.squash(failure)
      return Layer.effectContext<A, E | DataDirectoryFailure, never>(
        cause instanceof HasOtherMembers
          ? Effect.fail(new DataDirectoryFailure({ directory, operation: "open", cause }))
          : Effect.failCause(failure)
      )
    })

/**
 * Fails when the node halts for any reason, and never succeeds. Race your program against this effect, so
 * that the program stops if the node halts.
 */
export const halted: Effect.Effect<never, NodeHalted, Replica> = Effect.flatMap(
  Replica,
  ({ stopped }) =>
    Effect.catchCause(stopped, (cause) =>
      Cause.hasInterruptsOnly(cause)
        ? Effect.interrupt
        : Effect.fail(new NodeHalted({ cause: Cause.squash(cause) }))
    )
)

/**
 * Like `Layer.launch`, for an application that embeds a node. A halted node rejects every write, so on a halt
 * this function shuts the application down and fails. `NodeRuntime.runMain` then exits with code 70. Provide
 * the node to the application with `Layer.provideMerge`, so that this function can access the node.
 */
export const launch = <E, R>(
  application: Layer.Layer<Replica, E, R>
): Effect.Effect<never, E | NodeHalted, R> => Effect.provide(halted, application)
