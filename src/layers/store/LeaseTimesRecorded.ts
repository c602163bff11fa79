/**
 * Writes each lease's remaining time to the Raft log, so that leases expire even if the leader changes often
 * (SPEC §23). A new leader starts each lease's timer from the remaining time in the log.
 *
 * A remaining time that was measured before a renewal must never be written after that renewal, or the lease
 * would expire early. To keep that order, the leader proposes one entry of lease times at a time. It proposes
 * each entry only in the term in which it measured those times.
 * Proof: `test/layers/store/LeaseRecords.test.ts`, the simulator.
 */
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import { CutoverInFlight } from "../../domain/encryption/Errors.ts"
import type { LeaseId, Term } from "../../domain/Ids.ts"
import * as Level from "../../domain/membership/level/Level.ts"
import type { LeaseTimes } from "../../domain/store/lease/LeaseTimes.ts"
import { QuiescenceBarrier } from "../../services/encryption/QuiescenceBarrier.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { Coordinator, type ProposeFailure } from "../../services/store/Coordinator.ts"

/**
 * The maximum number of leases in one entry. A replica applies an entry of this size in a few milliseconds.
 */
const entryLeasesMax = 1_024

/**
 * Builds the functions that record lease times. `leading` returns the term in which this node is the leader.
 */
export const make = Effect.fnUntraced(function* (
  times: LeaseTimes,
  leading: Effect.Effect<Term, ProposeFailure>
) {
  const applied = yield* AppliedState
  const barrier = yield* QuiescenceBarrier
  const coordinator = yield* Coordinator
  const isIdle = yield* Latch.make(true)
  /**
   * Runs `record` once no other entry is in progress, unless that entry has made it unnecessary. An entry's
   * end wakes all callers together. A semaphore would wake one for each turn of the event loop.
   */
  const inTurn = (
    record: Effect.Effect<void, ProposeFailure>,
    isNeeded: () => boolean = () => true
  ): Effect.Effect<void, ProposeFailure> =>
    Effect.uninterruptibleMask((restore) => {
      if (!isNeeded()) return Effect.void
      return isIdle.closeUnsafe()
        ? Effect.ensuring(restore(record), isIdle.open)
        : restore(Effect.andThen(isIdle.await, inTurn(record, isNeeded)))
    })
  /** The leases with a renewal that is not in the log yet. Their holders are waiting for an answer. */
  const renewals = new Set<LeaseId>()
  // Lease times must not be written while a cutover pauses writes. `coordinator.recordLeaseTimes` does not
  // check for that pause, so this module does.
  const isClosed = () => barrier.state().isClosed

  const recordFull = Effect.flatMap(leading, (term) => {
    if (isClosed()) return Effect.fail(new CutoverInFlight({}))
    const leaseIds = [...renewals].slice(0, entryLeasesMax)
    const leases = leaseIds.map((leaseId) => ({ leaseId, remainingMillis: 0 }))
    return Effect.map(coordinator.recordLeaseTimes(leases, { term }), () => {
      times.recordedFull(leaseIds)
      for (const leaseId of leaseIds) renewals.delete(leaseId)
    })
  })

  return {
    /** Records the remaining time of the leases that have not been renewed for a while. Call this often. */
    silent: inTurn(
      Effect.flatMap(leading, (term) => {
        const isPossible = applied.members.level >= Level.timedLeases && !isClosed()
        const leases = isPossible ? times.record(entryLeasesMax) : []
        return leases.length === 0 ? Effect.void : coordinator.recordLeaseTimes(leases, { term })
      })
    ),
    /**
     * Records a renewal, so that the next leader gives the lease its full time. Concurrent renewals are
     * written as one log entry. If that entry had no room for the lease, the caller must call again.
     */
    full: (leaseId: LeaseId) =>
      Effect.suspend(() => {
        renewals.add(leaseId)
        return inTurn(recordFull, () => renewals.has(leaseId))
      })
  }
})
