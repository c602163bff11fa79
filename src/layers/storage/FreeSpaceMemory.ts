/**
 * An in-memory version of `FreeSpaceStatfs`. It reads the free space from a {@link VolatileDisk}.
 *
 * Proof: `test/layers/storage/FreeSpace.test.ts`.
 */
import * as Layer from "effect/Layer"
import type { DiskFullFailure } from "../../domain/storage/Errors.ts"
import type { NodeConfig } from "../../services/node/NodeConfig.ts"
import { FreeSpace } from "../../services/storage/FreeSpace.ts"
import * as FreeSpaceStatfs from "./FreeSpaceStatfs.ts"
import type { VolatileDisk } from "./VolatileDisk.ts"

export const layer = (options: {
  readonly disk: Pick<VolatileDisk, "freeBytes">
}): Layer.Layer<FreeSpace, DiskFullFailure, NodeConfig> =>
  Layer.effect(
    FreeSpace,
    FreeSpaceStatfs.make({
      freeBytes: () => options.disk.freeBytes,
      outdate: () => {},
      forget: () => {}
    })
  )
