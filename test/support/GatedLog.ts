/** A node on a memory disk whose log writes wait at a gate, which simulates a slow disk. */
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import type { NodeName } from "../../src/domain/Ids.ts"
import * as AdmissionAlone from "../../src/layers/node/joining/AdmissionAlone.ts"
import { groupId, replicaKv } from "../../src/layers/node/Node.ts"
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"
import * as TransportNone from "../../src/layers/replication/peer/TransportNone.ts"
import * as FreeSpaceMemory from "../../src/layers/storage/FreeSpaceMemory.ts"
import * as LeftoverFilesMemory from "../../src/layers/storage/LeftoverFilesMemory.ts"
import * as LogEnvironmentMemory from "../../src/layers/storage/LogEnvironmentMemory.ts"
import type { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"
import * as StateStoreMemory from "../../src/layers/storage/StateStoreMemory.ts"
import type { NodeSettings } from "../../src/services/node/NodeConfig.ts"
import { NodeIdentity } from "../../src/services/storage/NodeIdentity.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import { csprng, kek } from "./MemoryNode.ts"
import { identityOf } from "./NodeIdentities.ts"

export class Gate {
  private readonly latch = Latch.makeUnsafe(true)
  /** The number of writes waiting at the gate. */
  waitingCount = 0
  private closesAfterOne = false

  close(): void {
    this.latch.closeUnsafe()
  }

  open(): void {
    this.latch.openUnsafe()
  }

  /** Lets one write through, then closes again. */
  openOnce(): void {
    this.closesAfterOne = true
    this.latch.openUnsafe()
  }

  readonly pass = Effect.suspend(() => {
    this.waitingCount += 1
    return Effect.ensuring(
      Effect.map(this.latch.await, () => {
        if (this.closesAfterOne) this.close()
        this.closesAfterOne = false
      }),
      Effect.sync(() => {
        this.waitingCount -= 1
      })
    )
  })

  /** Waits until a write is waiting at the gate. */
  readonly reached = Effect.suspend(() =>
    Effect.repeat(Effect.yieldNow, { while: () => this.waitingCount === 0 })
  )
}

export const gatedNode = (options: {
  readonly disk: MemoryDisk
  readonly gate: Gate
  readonly settings?: Partial<NodeSettings>
}) => {
  const { disk, gate } = options
  const gated = Layer.effect(
    RaftLogStore,
    Effect.map(RaftLogStore, (store) => ({
      ...store,
      persist: (write) => Effect.andThen(gate.pass, store.persist(write))
    }))
  )
  const log = Layer.provideMerge(gated, LogEnvironmentMemory.layer({ disk, groupId }))
  return replicaKv({ nodeName: "n1" as NodeName }).pipe(
    Layer.provideMerge(Layer.mergeAll(TransportNone.layer, AdmissionAlone.layer())),
    Layer.provideMerge(
      Layer.mergeAll(
        Layer.provideMerge(StateStoreMemory.layer({ disk }), log),
        FreeSpaceMemory.layer({ disk }),
        LeftoverFilesMemory.layer({ disk })
      )
    ),
    Layer.provide(kek()),
    Layer.provideMerge(csprng(1)),
    Layer.provideMerge(NodeConfigLive.layer(options.settings)),
    Layer.provide(Layer.succeed(NodeIdentity, identityOf(1))),
    Layer.provide(Logger.layer([]))
  )
}
