/**
 * Says whether this node's state is the last copy, so that nothing can rebuild it (SPEC §26).
 *
 * Proof: `test/layers/replication/integrity/LastCopyWrites.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type { AppliedState } from "./AppliedState.ts"
import { SharedLead } from "./SharedLead.ts"

/** A node whose log is in a database is a sole member too, but rebuilds its state from that database. */
export const makeIsLastCopy = (
  applied: Pick<AppliedState["Service"], "members">
): Effect.Effect<() => boolean> =>
  Effect.map(
    Effect.serviceOption(SharedLead),
    (database) => () => Option.isNone(database) && applied.members.byId.size === 1
  )
