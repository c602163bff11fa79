/** A node on a memory disk with a fixed KEK, a seeded CSPRNG and fixed settings. */

import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import type { NodeName } from "../../src/domain/Ids.ts"
import * as KekProviderMemory from "../../src/layers/encryption/keys/KekProviderMemory.ts"
import * as AdmissionAlone from "../../src/layers/node/joining/AdmissionAlone.ts"
import * as MachineKind from "../../src/layers/node/MachineKind.ts"
import * as Node from "../../src/layers/node/Node.ts"
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"
import * as NodeMemory from "../../src/layers/node/NodeMemory.ts"
import * as NodeParts from "../../src/layers/node/NodeParts.ts"
import * as TransportNone from "../../src/layers/replication/peer/TransportNone.ts"
import type { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"
import * as NodeIdentityMemory from "../../src/layers/storage/NodeIdentityMemory.ts"
import type { KekProvider } from "../../src/services/encryption/KekProvider.ts"
import { LevelLimit } from "../../src/services/membership/LevelLimit.ts"
import { Csprng } from "../../src/services/node/Csprng.ts"
import type { NodeSettings } from "../../src/services/node/NodeConfig.ts"
import { seededNumbers } from "./SeededNumbers.ts"

export const csprng = (seed: number) => {
  const numbers = seededNumbers(seed)
  return Layer.succeed(Csprng, {
    bytes: (size) => {
      const bytes = Buffer.allocUnsafeSlow(size)
      for (let at = 0; at < size; at++) bytes[at] = numbers.below(256)
      return bytes
    }
  })
}

/** The value of every byte of the default KEK. */
export const kekValue = 7

/** Provides a KEK of 32 identical bytes. */
export const kek = (value = kekValue) => KekProviderMemory.layer({ bytes: Buffer.alloc(32, value) })

/** Founds a node at an older level, and keeps the node from raising itself. */
export const heldAt = (level: number | undefined): Layer.Layer<never> =>
  level === undefined ? Layer.empty : Layer.succeed(LevelLimit, level)

export interface MemoryNodeOptions {
  readonly disk: MemoryDisk
  readonly seed?: number
  readonly nodeName?: string
  readonly kek?: Layer.Layer<KekProvider>
  readonly settings?: Partial<NodeSettings>
  /** An older level at which the node begins and stays. By default it has the newest level. */
  readonly level?: number | undefined
  /** Receive the node's log lines. By default the lines are discarded. */
  readonly loggers?: ReadonlyArray<Logger.Logger<unknown, unknown>>
}

/** The KV store on a memory disk, with one voter. It begins in plaintext. */
const loneNode = (options: { readonly disk: MemoryDisk; readonly nodeName: NodeName }) =>
  Node.replicaKv(options).pipe(
    Layer.provideMerge(Layer.mergeAll(TransportNone.layer, AdmissionAlone.layer())),
    Layer.provideMerge(Layer.merge(NodeMemory.stores(options), NodeIdentityMemory.layer(options))),
    Node.isolatedAs({ ...options, beginSealed: false })
  )

/** A replica with the key-value store and the default parts, which builds its transport inside the node. */
export const replicaKvOver = <E, R>(options: Parameters<typeof Node.replicaWithParts<E, R>>[0]) =>
  MachineKind.around(
    MachineKind.kv,
    Layer.provideMerge(Node.replicaWithParts(options), NodeParts.layer)
  )

/** A node with the key-value state machine and store. */
export const memoryNode = (options: MemoryNodeOptions) =>
  loneNode({ disk: options.disk, nodeName: (options.nodeName ?? "n1") as NodeName }).pipe(
    Layer.provide(options.kek ?? kek()),
    Layer.provideMerge(csprng(options.seed ?? 1)),
    Layer.provideMerge(NodeConfigLive.layer(options.settings)),
    Layer.provideMerge(heldAt(options.level)),
    Layer.provide(Logger.layer(options.loggers ?? []))
  )

/** A node for a custom state machine, which the caller must provide. */
export const replicaNode = ({ disk, nodeName = "n1", ...options }: MemoryNodeOptions) =>
  Node.replica({ nodeName: nodeName as NodeName }).pipe(
    Layer.provideMerge(
      Layer.mergeAll(NodeMemory.stores({ disk }), TransportNone.layer, AdmissionAlone.layer())
    ),
    Layer.provide(NodeIdentityMemory.layer({ nodeName: nodeName as NodeName })),
    Layer.provide(options.kek ?? kek()),
    Layer.provideMerge(csprng(options.seed ?? 1)),
    Layer.provideMerge(NodeConfigLive.layer(options.settings)),
    Layer.provideMerge(heldAt(options.level)),
    Layer.provide(Logger.layer(options.loggers ?? []))
  )
