/**
 * The node of `Sealog` whose log a database keeps (SPEC §25): the same services over `SharedLog`.
 *
 * Whoever builds the layer leads the log, and whoever had it before stops. What must never happen: two
 * processes that both answer for one log. Proof: `test/layers/node/SharedNode.test.ts`.
 */

import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Predicate from "effect/Predicate"
import type { SharedLogNotSealed } from "../../domain/database-log/SharedLogNotSealed.ts"
import { NodeName } from "../../domain/Ids.ts"
import { unwrapFenced } from "../../domain/log/Errors.ts"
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
import * as SharedCompaction from "../database-log/Compaction.ts"
import * as SharedEngine from "../database-log/Engine.ts"
import type * as LedLog from "../database-log/LedLog.ts"
import * as SharedSealingLive from "../database-log/SharedSealingLive.ts"
import * as SharedSlots from "../database-log/Slots.ts"
import * as SharedStores from "../database-log/Stores.ts"
import type * as SnapshotInstall from "../engine/SnapshotInstall.ts"
import { attempt } from "../SynchronousFailure.ts"
import { MemoryDisk } from "../storage/MemoryDisk.ts"
import * as NodeIdentityMemory from "../storage/NodeIdentityMemory.ts"
import * as CsprngNode from "./CsprngNode.ts"
import * as Node from "./Node.ts"
import * as NodeMemory from "./NodeMemory.ts"
import * as NodeOptions from "./NodeOptions.ts"
import * as NodeParts from "./NodeParts.ts"
import * as NodeWithParts from "./NodeWithParts.ts"
import type * as Sealog from "./Sealog.ts"

export interface Options {
  /**
   * Where the state is kept, so that the next opening on this machine has less to read; in memory, if it is
   * left out. One directory belongs to one log.
   */
  readonly directory?: string | undefined
  /** Bounds and time-outs; those not given have their default. */
  readonly settings?: NodeSettingsInput | undefined
  /** A new log is encrypted from its first entry on, as a new cluster of `Sealog` with this setting is. */
  readonly beginSealed?: boolean | undefined
  /**
   * Keeps all keys and values in the database encrypted: a new log begins sealed, and snapshots are sealed.
   * `"required"` rejects a log that has plaintext there. `"convert"` is for one opening of a log that was
   * encrypted without this option, and replaces its plaintext. Releases that lack the option cannot read
   * sealed snapshots.
   */
  readonly sealing?: Mode | undefined
}

/** Why a log in a database is not opened. */
export type StartFailure =
  | Sealog.StartFailure
  | LedLog.OpenFailure
  | SharedLogNotSealed
  | SnapshotInstall.ReceiveFailure

/** Of a log that is begun in a database. */
const newName = NodeName.make("shared-log")
const { groupId } = Node

/** What drives a log that is in a database, or may come there. */
export const log = { engine: SharedEngine.layer, compaction: SharedCompaction.layer({ groupId }) }

const stateOf = ({ directory }: Options) =>
  directory === undefined
    ? Layer.suspend(() => NodeMemory.stores({ disk: new MemoryDisk() }))
    : Node.stores({ directory, mayBeMoved: true })

/** Nobody else is to be heard or told, so time passes in large steps: many logs may be open at once. */
const settingsOf = ({ settings = {} }: Options): NodeSettingsInput =>
  Predicate.isObject(settings) && settings.tick === undefined
    ? { tickMillis: 1_000, ...settings }
    : settings

/** The keystore comes before the stores, because it opens their snapshot. */
const grounded = ({ sealing, ...options }: Options) => {
  const common = { nodeName: newName, ...options, settings: settingsOf(options) }
  return SharedStores.layer({ groupId }).pipe(
    Layer.provideMerge(stateOf(options)),
    Layer.provideMerge(SharedSealingLive.layer(sealing)),
    Layer.provideMerge(Layer.provide(NodeParts.layer, Layer.succeed(OwnName, common.nodeName))),
    Layer.provideMerge(Layer.mergeAll(CsprngNode.layer, NodeOptions.layer(common)))
  )
}

/** As who the log was begun, wherever it is opened; `node` stands on it. */
const opened = <A, E, R>(
  options: Options,
  node: (nodeName: NodeName) => Layer.Layer<A, E, R | NodeIdentity | Transport | Admission>
) => {
  const known = Effect.flatMap(LocalStore, ({ read }) => attempt(read))
  const layer = Effect.map(known, (record) => {
    const nodeName = record?.nodeName ?? newName
    const known = NodeIdentityMemory.layer({ nodeName })
    return Layer.provide(node(nodeName), [NodeWithParts.alone, known]).pipe(
      Node.isolatedAs({
        nodeName,
        beginSealed: options.sealing !== undefined || options.beginSealed
      })
    )
  })
  return Layer.provide(SharedEngine.closingPromptly(Layer.unwrap(layer)), grounded(options)).pipe(
    Layer.catchCause((cause) =>
      Layer.unwrap<A, never, never, StartFailure | E, never>(
        Effect.failCause(Cause.map(cause, unwrapFenced))
      )
    ),
    Node.isolated
  )
}

const guards = Layer.merge(SharedSealingLive.guard, SharedSlots.layer)

/** With your own state machine. */
export const layer = (
  options: Options = {}
): Layer.Layer<Sealog.Services, StartFailure, KekProvider | SharedLog | StateMachine> =>
  opened(options, (nodeName) => Layer.provideMerge(guards, NodeWithParts.own({ nodeName }, log)))

/** With the key-value store. */
export const layerKv = (
  options: Options = {}
): Layer.Layer<Sealog.Services | Sealog.Store, StartFailure, KekProvider | SharedLog> =>
  opened(options, (nodeName) => Layer.provideMerge(guards, NodeWithParts.ownKv({ nodeName }, log)))
