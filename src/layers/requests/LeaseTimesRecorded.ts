/**
 * Records how much time leases have left, so that they end however often the leader changes (SPEC §23).
 *
 * A holder is told that it has its full time only once no later leader can give it less. What must never
 * happen: a record that follows such an answer and was decided before it. So records are made one after the
 * other, each in the term in which it was decided. Proof: `test/layers/requests/LeaseRecords.test.ts`, the
 * simulator.
 */
import * as Effect from "effect/Effect"
import * as Semaphore from "effect/Semaphore"
import { CutoverInFlight } from "../../domain/encryption/Errors.ts"
import type { LeaseId, Term } from "../../domain/Ids.ts"
import type { LeaseTimes } from "../../domain/lease/LeaseTimes.ts"
import * as Level from "../../domain/level/Level.ts"
import { QuiescenceBarrier } from "../../services/cutover/QuiescenceBarrier.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { Coordinator, type ProposeFailure } from "../../services/requests/Coordinator.ts"

/** What one entry has every replica write: some milliseconds of its thread. */
const entryLeasesMax = 1_024

/** `leading`: the term for which `times` are measured. */
export const make = Effect.fnUntraced(function* (
  times: LeaseTimes,
  leading: Effect.Effect<Term, ProposeFailure>
) {
  const applied = yield* AppliedState
  const barrier = yield* QuiescenceBarrier
  const coordinator = yield* Coordinator
  const inTurn = (yield* Semaphore.make(1)).withPermits(1)
  /** Their holders wait for an answer. */
  const asking = new Set<LeaseId>()
  // These entries pass the barrier, and a cutover is to have the log for itself.
  const isClosed = () => barrier.state().isClosed

  const recordFull = Effect.flatMap(leading, (term) => {
    if (isClosed()) return Effect.fail(new CutoverInFlight({}))
    const leaseIds = [...asking].slice(0, entryLeasesMax)
    for (const leaseId of leaseIds) asking.delete(leaseId)
    const leases = leaseIds.map((leaseId) => ({ leaseId, remainingMillis: 0 }))
    return coordinator.recordLeaseTimes(leases, { term }).pipe(
      Effect.andThen(Effect.sync(() => times.recordedFull(leaseIds))),
      // The next one that waits tries it again, for all of them.
      Effect.onError(() =>
        Effect.sync(() => {
          for (const leaseId of leaseIds) asking.add(leaseId)
        })
      )
    )
  })

  return {
    /** To be called often: records those whose holders have been silent for a while. */
    silent: inTurn(
      Effect.flatMap(leading, (term) => {
        const isPossible = applied.members.level >= Level.timedLeases && !isClosed()
        const leases = isPossible ? times.record(entryLeasesMax) : []
        return leases.length === 0 ? Effect.void : coordinator.recordLeaseTimes(leases, { term })
      })
    ),
    /** Has the next leader give this lease its full time. One entry does it for all that ask meanwhile. */
    full: (leaseId: LeaseId) =>
      Effect.suspend(() => {
        asking.add(leaseId)
        return inTurn(Effect.suspend(() => (asking.has(leaseId) ? recordFull : Effect.void)))
      })
  }
})
