/**
 * What a client leaves behind when its access is removed (SPEC §21): sessions, which the leader ends at once,
 * and leases, which end by themselves.
 *
 * Proof: `test/layers/administration/AccessAdmin.test.ts`, `test/security/OneClient.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Owner from "../../domain/grants/Owner.ts"
import type { Pin } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import * as LeaseTable from "../../domain/lease/LeaseTable.ts"
import type { SessionId } from "../../domain/log/Request.ts"
import * as SessionTable from "../../domain/session/SessionTable.ts"
import { Opening } from "../../services/admission/Opening.ts"
import { Coordinator } from "../../services/requests/Coordinator.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import { attempt } from "../SynchronousFailure.ts"

/** Sessions that one entry ends, each with its results. */
const entrySessionsMax = 64

export interface Leased {
  readonly leaseCount: number
  /** Keys that are removed together with these leases. */
  readonly leasedKeyCount: number
}

export const make = Effect.gen(function* () {
  const coordinator = yield* Coordinator
  const { groupId } = yield* Opening
  const { reader } = yield* StateStore
  return {
    /** Nothing if a record is damaged: the removal must not depend on it. */
    leasedBy: (pin: Pin): Effect.Effect<Leased> =>
      attempt(() => LeaseTable.ownedBy(reader, groupId, pin)).pipe(
        Effect.map((leases) => ({
          leaseCount: leases.length,
          leasedKeyCount: leases.reduce((count, { keyCount }) => count + keyCount, 0)
        })),
        Effect.orElseSucceed(() => ({ leaseCount: 0, leasedKeyCount: 0 }))
      ),
    /** Sessions that stay because of a failure expire once they are idle. */
    endSessions: (pin: Pin): Effect.Effect<void> =>
      Effect.gen(function* () {
        const owner = Owner.of(pin)
        const page = { after: Owner.before(owner) as SessionId, limit: Limits.ownedSessionsMax }
        const sessions = yield* attempt(() => SessionTable.list(reader, groupId, page))
        const owned = sessions.filter(({ sessionId }) => Owner.ownerIn(sessionId) === owner)
        for (let from = 0; from < owned.length; from += entrySessionsMax) {
          yield* coordinator.expireSessions(owned.slice(from, from + entrySessionsMax))
        }
      }).pipe(Effect.catch((cause) => Effect.logDebug("sessions stay until they are idle", cause)))
  }
})
