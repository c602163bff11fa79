/**
 * Finds the plaintext in a node's own files, in one pass over the Raft log and the state (SPEC §18).
 *
 * The audit reads pages of bounded size, and yields the thread between them. It checks all data, not a
 * sample.
 * Proof: `test/contracts/Audit.ts`, run against LMDB and memory; `test/e2e/Audit.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { MemberAudit } from "../../domain/encryption/audit/MemberAudit.ts"

export class Audit extends Context.Service<
  Audit,
  {
    /** Runs an audit, with no time-out. Audits run one at a time, so a concurrent caller waits. */
    readonly read: Effect.Effect<MemberAudit>
    /**
     * Waits until this node has applied everything that was committed before the call, and returns true.
     * Returns false if no leader confirms the commit index within `NodeConfig.surveyTimeoutMillis`.
     *
     * Disks can be slow, so the call waits `patienceMillis` longer while a leader is known, but at most 30 s.
     */
    readonly confirmed: (patienceMillis?: number) => Effect.Effect<boolean>
  }
>()("sealog/Audit") {}
