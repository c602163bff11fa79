/**
 * An in-memory version of `LeftoverFilesDirectory`. The only possible leftovers on a {@link VolatileDisk} are
 * other state generations.
 *
 * Proof: `test/contracts/Audit.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Remain } from "../../domain/encryption/audit/MemberAudit.ts"
import { LeftoverFiles } from "../../services/storage/LeftoverFiles.ts"
import type { VolatileDisk } from "./VolatileDisk.ts"

export const layer = ({ disk }: { readonly disk: VolatileDisk }): Layer.Layer<LeftoverFiles> =>
  Layer.succeed(LeftoverFiles, {
    read: Effect.sync(() =>
      [...disk.generations, ...(disk.asideState === undefined ? [] : ["damaged"])]
        .filter((generation) => generation !== disk.generation)
        .map((generation): Remain => ({ path: `state/${generation}`, kind: "otherState" }))
    )
  })
