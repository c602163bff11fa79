/**
 * Finds damage in the members' states (SPEC §26). Proof: `test/layers/replication/integrity/Check.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { NodeStopped } from "../../domain/replication/engine/Errors.ts"
import type { Verdict } from "../../domain/replication/integrity/Comparison.ts"
import type * as PageDigests from "../../domain/replication/integrity/PageDigests.ts"
import type { ClusterCheck, Health, Scanned } from "../../domain/server/api/CheckApi.ts"
import type { MemberConnection } from "../server/MemberConnection.ts"

/** One member's part in a check. The methods have the names of the requests in `CheckApi`. */
export interface MemberCheck<E = NodeStopped> {
  readonly CheckHealth: () => Effect.Effect<Health, E>
  readonly CheckScan: () => Effect.Effect<Scanned, E>
  readonly CheckPage: (
    request: PageDigests.Request
  ) => Effect.Effect<PageDigests.Answer | undefined, E>
  readonly CheckVerdict: (request: {
    readonly id: string
    readonly verdict?: Verdict | undefined
  }) => Effect.Effect<void, E>
}

export class Integrity extends Context.Service<
  Integrity,
  {
    readonly own: MemberCheck
    /** Scans and compares all members now. */
    readonly check: Effect.Effect<ClusterCheck, never, MemberConnection>
    /** Scans and compares in the background, and acts on this member's mark. */
    readonly maintain: Effect.Effect<never, never, MemberConnection>
  }
>()("sealog/Integrity") {}
