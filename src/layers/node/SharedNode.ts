/**
 * A node that keeps its log in a database, through a `SharedLog`. The node provides the same services as a
 * `Sealog` node (SPEC §25).
 *
 * The process that builds the layer becomes the leader of the log, and the previous leader stops. Two
 * processes never serve one log at the same time. Proof: `test/layers/node/SharedNode.test.ts`.
 */

import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Predicate from "effect/Predicate"
import type { SharedLogNotSealed } from "../../domain/database-log/Errors.ts"
import { NodeName } from "../../domain/Ids.ts"
import { preferFenced } from "../../domain/log/Errors.ts"
import type { Admission } from "../../services/admission/Admission.ts"
import type { SharedLog } from "../../services/database-log/SharedLog.ts"
import type { Mode } from "../../services/database-log/SharedSealing.ts"
import type { KekProvider } from "../../services/encryption/KekProvider.ts"
import type { NodeSettingsInput } from "../../services/node/NodeConfig.ts"
import { OwnName } from "../../services/node/OwnName.ts"
import type { Transport } from "../../services/peer/Transport.ts"
import type { StateMachine } from "../../services/requests/StateMachine.ts"
import { LocalStore } from "../../services/storage/LocalStore.ts"
import type { NodeIdentity } from "../../services/storage/NodeIdentity.ts"
import * as Compaction from "../database-log/Compaction.ts"
import * as Engine from "../database-log/Engine.ts"
import type * as LeaderLog from "../database-log/LeaderLog.ts"
import * as LogName from "../database-log/LogName.ts"
import * as LogParts from "../database-log/LogParts.ts"
import * as SharedSealingLive from "../database-log/SharedSealingLive.ts"
import * as Slots from "../database-log/Slots.ts"
import * as Stores from "../database-log/Stores.ts"
import type * as SnapshotInstall from "../engine/SnapshotInstall.ts"
import { attempt } from "../runtime/SynchronousFailure.ts"
import * as DataDirectoryLock from "../storage/DataDirectoryLock.ts"
import { MemoryDisk } from "../storage/MemoryDisk.ts"
import * as NodeIdentityMemory from "../storage/NodeIdentityMemory.ts"
import * as CsprngNode from "./CsprngNode.ts"
import * as KvWithMachine from "./KvWithMachine.ts"
import * as MachineKind from "./MachineKind.ts"
import * as Node from "./Node.ts"
import * as NodeMemory from "./NodeMemory.ts"
import * as NodeOptions from "./NodeOptions.ts"
import * as NodeParts from "./NodeParts.ts"
import * as NodeWithParts from "./NodeWithParts.ts"
import { type OwnNode, layer as ownNode } from "./OwnNode.ts"
import * as ProgramNode from "./ProgramNode.ts"
import type * as Sealog from "./Sealog.ts"

/** The options of a node whose log is in a database. The log's name is set in the `SharedLog` layer. */
export interface Options extends Pick<Sealog.Options, "parts" | "routineLogLevel"> {
  /**
   * A directory in which to keep the state. The next start on this machine then reads less from the database.
   * Without a directory, the state is kept in memory. Each log needs its own directory.
   */
  readonly directory?: string | undefined
  /** Limits and time-outs. Omitted settings use the default. */
  readonly settings?: NodeSettingsInput | undefined
  /** Encrypts a new log from its first entry, like the option of the same name in `Sealog`. */
  readonly beginSealed?: boolean | undefined
  /**
   * Ensures that the database holds keys and values only in encrypted form. A new log is encrypted from its
   * first entry, and its snapshots are encrypted too.
   *
   * With `"required"`, the node refuses to open a log that has plaintext in the database. To remove that
   * plaintext, open the log without this option, and run `NodeProcedures.encryptEverything`. With
   * `"convert"`, the node replaces the plaintext of a cut-over log with an encrypted snapshot, but a
   * `directory` still receives the older values in plaintext.
   *
   * Sealog releases that predate `sealing` cannot read encrypted snapshots.
   */
  readonly sealing?: Mode | undefined
}

/** Why a log in a database cannot be opened. */
export type StartFailure =
  | Sealog.StartFailure
  | LeaderLog.OpenFailure
  | SharedLogNotSealed
  | SnapshotInstall.ReceiveFailure

/** The name that a node gets when it creates a new log in a database. */
const newName = NodeName.make("shared-log")
const { groupId } = Node

/**
 * The engine and compaction layers for a log in a database.
 *
 * @deprecated Meant only for Sealog itself. Use {@link layer} or {@link layerKv}.
 */
export const log = LogParts.of({ groupId })

const stateOf = ({ directory }: Options) =>
  directory === undefined
    ? Layer.suspend(() => NodeMemory.stores({ disk: new MemoryDisk() }))
    : Node.stores({ directory, mayBeMoved: true })

/**
 * Sets the default tick to one second. The node has no peers, so it needs no faster tick, and a slow tick
 * saves CPU when many logs are open.
 */
const settingsOf = ({ settings = {} }: Options): NodeSettingsInput =>
  Predicate.isObject(settings) && settings.tick === undefined
    ? { tickMillis: 1_000, ...settings }
    : settings

/**
 * Builds the stores, settings and keystore. The keystore is built before the stores, because the stores may
 * need it to decrypt a snapshot.
 */
const foundation = ({ sealing, ...options }: Options) => {
  const common = { nodeName: newName, ...options, settings: settingsOf(options) }
  return Stores.layer({ groupId }).pipe(
    Layer.provideMerge(stateOf(options)),
    Layer.provideMerge(SharedSealingLive.layer(sealing)),
    Layer.provideMerge(
      Layer.provide(NodeParts.layerOf(options), Layer.succeed(OwnName, common.nodeName))
    ),
    Layer.provide(Layer.effectDiscard(DataDirectoryLock.requirePlatform(options.directory))),
    Layer.provideMerge(Layer.mergeAll(CsprngNode.layer, NodeOptions.layer(common)))
  )
}

/**
 * Builds the layer that the callback `node` returns. The callback receives the node name with which the log
 * was created, so the name is the same on every machine.
 */
const openNode = <A, E, R>(
  options: Options,
  node: (nodeName: NodeName) => Layer.Layer<A, E, R | NodeIdentity | Transport | Admission>
) => {
  const localRecord = Effect.flatMap(LocalStore, ({ read }) => attempt(read))
  const layer = Effect.map(localRecord, (record) => {
    const nodeName = record?.nodeName ?? newName
    const identity = NodeIdentityMemory.layer({ nodeName })
    return Layer.provide(node(nodeName), [NodeWithParts.alone, identity]).pipe(
      ProgramNode.isolatedAs({
        nodeName,
        routineLogLevel: options.routineLogLevel,
        beginSealed: options.sealing !== undefined || options.beginSealed
      })
    )
  })
  return Layer.provide(Engine.closingPromptly(Layer.unwrap(layer)), foundation(options)).pipe(
    Layer.catchCause((cause) =>
      Layer.unwrap<A, never, never, StartFailure | E, never>(
        Effect.failCause(Cause.map(cause, preferFenced))
      )
    ),
    Layer.provide(LogName.layer),
    Node.isolated
  )
}

/** Runs once the log has passed the checks of the option `sealing`. */
const prepare = Effect.fnUntraced(function* ({ directory, sealing, settings }: Options) {
  yield* Compaction.catchUp({ groupId, settings })
  if (sealing === undefined || directory === undefined) return
  yield* SharedSealingLive.warnOfDirectory(directory)
})

const nodeOf = <Machine, Store>(kind: MachineKind.MachineKind<Machine, Store>, options: Options) =>
  openNode(options, (nodeName) =>
    Layer.merge(ownNode, Layer.effectDiscard(prepare(options))).pipe(
      Layer.provide(kind.missingStore),
      Layer.provideMerge(Layer.merge(SharedSealingLive.guard, Slots.layer)),
      Layer.provideMerge(
        ProgramNode.withoutServer(kind, { nodeName }, LogParts.of({ ...options, groupId }))
      )
    )
  )

/**
 * Opens the `SharedLog` as a node with your own state machine. This process becomes the leader of the log,
 * and the previous leader stops.
 */
export const layer = (
  options: Options = {}
): Layer.Layer<OwnNode | Sealog.Services, StartFailure, KekProvider | SharedLog | StateMachine> =>
  nodeOf(MachineKind.custom, options)

/**
 * Opens the `SharedLog` as a node with the key-value store. This process becomes the leader of the log, and
 * the previous leader stops.
 */
export const layerKv = (
  options: Options = {}
): Layer.Layer<OwnNode | Sealog.Services | Sealog.Store, StartFailure, KekProvider | SharedLog> =>
  nodeOf(MachineKind.kv, options)

/** A node with the key-value store and your own state machine, as in `Sealog.layerKvWithMachine`. */
export const layerKvWithMachine = (
  options: Options & Sealog.MachineOptions
): Layer.Layer<
  OwnNode | Sealog.Services | Sealog.Store,
  StartFailure,
  KekProvider | SharedLog | StateMachine
> => KvWithMachine.layer(options, (kind) => nodeOf(kind, options))
