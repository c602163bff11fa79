/**
 * The stores of one node on a {@link VolatileDisk} or the tests' `MemoryDisk`.
 *
 * Proof: `test/layers/node/Node.test.ts`.
 */
import * as Layer from "effect/Layer"
import { noFiles, OpenFiles } from "../../services/storage/OpenFiles.ts"
import * as FreeSpaceMemory from "../storage/FreeSpaceMemory.ts"
import * as LeftoverFilesMemory from "../storage/LeftoverFilesMemory.ts"
import * as LogEnvironmentMemory from "../storage/LogEnvironmentMemory.ts"
import * as StateStoreMemory from "../storage/StateStoreMemory.ts"
import type { VolatileDisk } from "../storage/VolatileDisk.ts"
import { groupId } from "./Node.ts"

/** The log and state environments on one memory disk, which is locked like a directory. */
export const stores = (options: { readonly disk: VolatileDisk }) =>
  StateStoreMemory.layer(options).pipe(
    Layer.provideMerge(LogEnvironmentMemory.layer({ disk: options.disk, groupId })),
    Layer.provideMerge(
      Layer.mergeAll(
        FreeSpaceMemory.layer(options),
        LeftoverFilesMemory.layer(options),
        Layer.succeed(OpenFiles, noFiles)
      )
    )
  )
