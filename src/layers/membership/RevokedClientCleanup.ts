/**
 * Cleans up after a client whose access is removed (SPEC §21). The leader ends the client's sessions
 * immediately. The client's leases expire on their own.
 *
 * Proof: `test/layers/membership/AccessAdmin.test.ts`, `test/security/OneClient.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { Pin } from "../../domain/Ids.ts"
import { entrySessionsMax } from "../../domain/Limits.ts"
import * as Owner from "../../domain/membership/grants/Owner.ts"
import * as LeaseTable from "../../domain/store/lease/LeaseTable.ts"
import * as SessionTable from "../../domain/store/session/SessionTable.ts"
import { Boot } from "../../services/node/Boot.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import { Coordinator } from "../../services/store/Coordinator.ts"
import { attempt } from "../base/runtime/SynchronousFailure.ts"

export interface Leased {
  readonly leaseCount: number
  /** The number of keys that are attached to these leases. The keys are deleted when the leases end. */
  readonly leasedKeyCount: number
}

export const make = Effect.gen(function* () {
  const coordinator = yield* Coordinator
  const { groupId } = yield* Boot
  const { reader } = yield* StateStore
  return {
    /**
     * Counts the client's leases and the keys attached to them. Returns zeros if a lease record is damaged,
     * so that the client can still be removed.
     */
    leasedBy: (pin: Pin): Effect.Effect<Leased> =>
      attempt(() => LeaseTable.ownedBy(reader, groupId, pin)).pipe(
        Effect.map((leases) => ({
          leaseCount: leases.length,
          leasedKeyCount: leases.reduce((count, { keyCount }) => count + keyCount, 0)
        })),
        Effect.orElseSucceed(() => ({ leaseCount: 0, leasedKeyCount: 0 }))
      ),
    /** Ends the client's sessions. Failures are only logged, because an idle session expires anyway. */
    endSessions: (pin: Pin): Effect.Effect<void> =>
      Effect.gen(function* () {
        const owner = Owner.of(pin)
        const ownedSessions = yield* attempt(() => SessionTable.ownedBy(reader, groupId, owner))
        for (let from = 0; from < ownedSessions.length; from += entrySessionsMax) {
          yield* coordinator.expireSessions(ownedSessions.slice(from, from + entrySessionsMax))
        }
      }).pipe(
        Effect.catch((cause) =>
          Effect.logDebug(
            "could not end the client's sessions; they will expire once they are idle",
            cause
          )
        )
      )
  }
})
