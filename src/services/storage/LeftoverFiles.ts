/**
 * Lists the unused files in the data directory (SPEC §18). Such files might contain plaintext.
 *
 * Old state directories that were replaced but not yet deleted always count as unused.
 * Proof: `test/contracts/Audit.ts`, run against LMDB and memory; `test/layers/storage/LeftoverFiles.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Remain } from "../../domain/encryption/audit/MemberAudit.ts"

export class LeftoverFiles extends Context.Service<
  LeftoverFiles,
  {
    /** Returns at most 256 items. */
    readonly read: Effect.Effect<ReadonlyArray<Remain>>
  }
>()("sealog/Remains") {}
