/**
 * A node on a memory disk whose cutover can be paused at each step: at the capability gate, and before or
 * after the log writes that the test selects.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Command from "../../src/domain/encryption/Command.ts"
import type { NodeName } from "../../src/domain/Ids.ts"
import * as ProposalEnvelope from "../../src/domain/replication/log/ProposalEnvelope.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import * as CutoverLive from "../../src/layers/encryption/cutover/CutoverLive.ts"
import * as AdmissionAlone from "../../src/layers/node/joining/AdmissionAlone.ts"
import { groupId, replicaKv } from "../../src/layers/node/Node.ts"
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"
import * as TransportNone from "../../src/layers/replication/peer/TransportNone.ts"
import * as FreeSpaceMemory from "../../src/layers/storage/FreeSpaceMemory.ts"
import * as LeftoverFilesMemory from "../../src/layers/storage/LeftoverFilesMemory.ts"
import * as LogEnvironmentMemory from "../../src/layers/storage/LogEnvironmentMemory.ts"
import type { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"
import * as StateStoreMemory from "../../src/layers/storage/StateStoreMemory.ts"
import { CapabilityGate } from "../../src/services/encryption/CapabilityGate.ts"
import type { NodeSettings } from "../../src/services/node/NodeConfig.ts"
import { NodeIdentity } from "../../src/services/storage/NodeIdentity.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import { Gate } from "./GatedLog.ts"
import { csprng, kek } from "./MemoryNode.ts"
import { identityOf } from "./NodeIdentities.ts"

export class Holds {
  /** Pauses the preflight before it checks the members. */
  readonly capability = new Gate()
  /** The gates around a log write. At `afterWrite` the write is durable, but the engine does not know yet. */
  readonly beforeWrite = new Gate()
  readonly afterWrite = new Gate()
  /** A write waits at the gates only if one of its entries matches. */
  isHeld: (entry: Entry) => boolean = () => true

  /** Opens all gates. */
  release(): void {
    this.capability.open()
    this.beforeWrite.open()
    this.afterWrite.open()
  }
}

export const isMarker = ({ data, kind }: Entry): boolean => {
  if (kind !== "normal") return false
  const body = ProposalEnvelope.bodyOf(data)
  return body !== undefined && Command.isEnableRaftEnvelope(body)
}

export interface StagedNodeOptions {
  readonly disk: MemoryDisk
  readonly holds: Holds
  readonly seed?: number
  readonly settings?: Partial<NodeSettings>
}

export const stagedNode = ({ disk, holds, seed = 1, settings }: StagedNodeOptions) => {
  const gated = Layer.effect(
    RaftLogStore,
    Effect.map(RaftLogStore, (store) => ({
      ...store,
      persist: (write) =>
        write.entries.some((entry) => holds.isHeld(entry))
          ? holds.beforeWrite.pass.pipe(
              Effect.andThen(store.persist(write)),
              Effect.andThen(holds.afterWrite.pass)
            )
          : store.persist(write)
    }))
  )
  const gate = Layer.effect(
    CapabilityGate,
    Effect.map(CapabilityGate, (gate) => ({
      ...gate,
      check: Effect.andThen(holds.capability.pass, gate.check)
    }))
  )
  // This cutover service shadows the node's own, which stays unused.
  return Layer.fresh(CutoverLive.layer).pipe(
    Layer.provide(gate),
    Layer.provideMerge(replicaKv({ nodeName: "n1" as NodeName })),
    Layer.provideMerge(Layer.mergeAll(TransportNone.layer, AdmissionAlone.layer())),
    Layer.provideMerge(gated),
    Layer.provideMerge(
      Layer.merge(FreeSpaceMemory.layer({ disk }), LeftoverFilesMemory.layer({ disk }))
    ),
    Layer.provideMerge(
      Layer.mergeAll(
        Layer.provideMerge(
          StateStoreMemory.layer({ disk }),
          LogEnvironmentMemory.layer({ disk, groupId })
        ),
        csprng(seed),
        NodeConfigLive.layer(settings)
      )
    ),
    Layer.provide(kek()),
    Layer.provide(Layer.succeed(NodeIdentity, identityOf(1))),
    Layer.provide(Logger.layer([]))
  )
}
