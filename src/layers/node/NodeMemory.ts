/**
 * One node on a {@link MemoryDisk}: the same assembly as `Node`, for tests and embedders.
 *
 * It requires a KEK provider, a CSPRNG and the settings, so that the caller can replace each of them.
 */
import * as Layer from "effect/Layer"
import type { NodeName } from "../../domain/Ids.ts"
import * as AdmissionAlone from "../admission/AdmissionAlone.ts"
import * as TransportNone from "../peer/TransportNone.ts"
import * as FreeSpaceMemory from "../storage/FreeSpaceMemory.ts"
import * as LeftoverFilesMemory from "../storage/LeftoverFilesMemory.ts"
import * as LogEnvironmentMemory from "../storage/LogEnvironmentMemory.ts"
import type { MemoryDisk } from "../storage/MemoryDisk.ts"
import * as NodeIdentityMemory from "../storage/NodeIdentityMemory.ts"
import * as StateStoreMemory from "../storage/StateStoreMemory.ts"
import { groupId, isolatedAs, replicaKv } from "./Node.ts"

/** The log and state environments on one memory disk, which is locked like a directory. */
export const stores = (options: { readonly disk: MemoryDisk }) =>
  StateStoreMemory.layer(options).pipe(
    Layer.provideMerge(LogEnvironmentMemory.layer({ disk: options.disk, groupId })),
    Layer.provideMerge(
      Layer.merge(FreeSpaceMemory.layer(options), LeftoverFilesMemory.layer(options))
    )
  )

/** The KV store on a memory disk, with one voter. */
export const layer = (options: { readonly disk: MemoryDisk; readonly nodeName: NodeName }) =>
  replicaKv(options).pipe(
    Layer.provideMerge(Layer.mergeAll(TransportNone.layer, AdmissionAlone.layer())),
    Layer.provideMerge(Layer.merge(stores(options), NodeIdentityMemory.layer(options))),
    isolatedAs(options)
  )
