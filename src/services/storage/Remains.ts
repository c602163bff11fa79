/**
 * What lies beside the files that a node uses, and may hold anything (SPEC §18).
 *
 * What must never happen: a state that was replaced and is not named. Proof: `test/contracts/Audit.ts`, run
 * against LMDB and memory; `test/layers/storage/Remains.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Remain } from "../../domain/audit/MemberAudit.ts"

export class Remains extends Context.Service<
  Remains,
  {
    /** 256 at most. */
    readonly read: Effect.Effect<ReadonlyArray<Remain>>
  }
>()("sealog/Remains") {}
