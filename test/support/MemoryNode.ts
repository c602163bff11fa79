/** A node on a memory disk with everything else fixed: KEK, CSPRNG from a seed, settings. */
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import type { NodeName } from "../../src/domain/Ids.ts"
import * as AdmissionAlone from "../../src/layers/admission/AdmissionAlone.ts"
import * as KekProviderMemory from "../../src/layers/encryption/KekProviderMemory.ts"
import * as Node from "../../src/layers/node/Node.ts"
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"
import * as NodeMemory from "../../src/layers/node/NodeMemory.ts"
import * as TransportNone from "../../src/layers/peer/TransportNone.ts"
import type { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"
import type { KekProvider } from "../../src/services/encryption/KekProvider.ts"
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

/** Of every byte of the KEK that nodes have unless they are given another. */
export const kekValue = 7

/** 32 bytes of one value. */
export const kek = (value = kekValue) => KekProviderMemory.layer({ bytes: Buffer.alloc(32, value) })

export interface MemoryNodeOptions {
  readonly disk: MemoryDisk
  readonly seed?: number
  readonly nodeName?: string
  readonly kek?: Layer.Layer<KekProvider>
  readonly settings?: Partial<NodeSettings>
  /** What the node logs; nobody, unless somebody is named. */
  readonly loggers?: ReadonlyArray<Logger.Logger<unknown, unknown>>
}

/** With the key-value machine and store. */
export const memoryNode = (options: MemoryNodeOptions) =>
  NodeMemory.layer({
    disk: options.disk,
    nodeName: (options.nodeName ?? "n1") as NodeName
  }).pipe(
    Layer.provide(options.kek ?? kek()),
    Layer.provideMerge(csprng(options.seed ?? 1)),
    Layer.provideMerge(NodeConfigLive.layer(options.settings)),
    Layer.provide(Logger.layer(options.loggers ?? []))
  )

/** The same for another state machine, which it requires. */
export const replicaNode = ({ disk, ...options }: MemoryNodeOptions) =>
  Node.replica({ nodeName: (options.nodeName ?? "n1") as NodeName }).pipe(
    Layer.provideMerge(
      Layer.mergeAll(NodeMemory.stores({ disk }), TransportNone.layer, AdmissionAlone.layer())
    ),
    Layer.provide(options.kek ?? kek()),
    Layer.provideMerge(csprng(options.seed ?? 1)),
    Layer.provideMerge(NodeConfigLive.layer(options.settings)),
    Layer.provide(Logger.layer(options.loggers ?? []))
  )
