/**
 * A lease that is renewed in the background for as long as the program needs it (SPEC §23).
 *
 * A program must never rely on a lease that may have expired. The holder starts its TTL timer when it sends a
 * renewal, but the cluster starts its own timer only after the renewal arrives. The holder's timer therefore
 * runs out first, and the holder treats the lease as lost before the cluster ends the lease.
 * Proof: `test/layers/library/locks/HeldLease.test.ts`.
 */
import { randomBytes } from "node:crypto"
import * as Clock from "effect/Clock"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { LeaseId } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import { LeaseTimeOutOfRange } from "../../../domain/store/lease/Errors.ts"
import { Leases } from "../../../services/store/Leases.ts"
import * as CallerGuard from "../../base/calls/CallerGuard.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"

export interface HeldLease {
  readonly leaseId: LeaseId
  readonly isLost: () => boolean
  /**
   * Whether the lease's time is up by the wall clock, which also runs while the machine is suspended. That
   * clock can jump, so this is only a reason to ask the cluster.
   */
  readonly isOverdue: () => boolean
  /** Completes once the lease may have expired. */
  readonly lost: Effect.Effect<void>
  /** Like `lost`, but also completes when the lease's scope closes, before the lease is revoked. */
  readonly ended: Effect.Effect<void>
  /** Stops renewing the lease and marks it as lost. All locks held under the lease are lost too. */
  readonly giveUp: Effect.Effect<void>
}

/** How many times the lease is renewed per TTL. */
export const timesPerLife = 3
const pauseMillis = 100
/**
 * How long to keep trying to revoke the lease: long enough for an election to finish. If the revocation times
 * out, the lease expires by itself.
 */
const revokeMillisMax = 2_000

export interface Times {
  /** How long the cluster keeps the lease without a renewal. */
  readonly ttlMillis: number
  /**
   * A safety margin that gives dependent work time to stop. Without a renewal, the holder treats the lease as
   * lost after `ttlMillis` minus `graceMillis`.
   */
  readonly graceMillis?: number
}

/** Generates a random, unique id for a new lease or for a place in a line. */
export const drawId = (): LeaseId => LeaseId.make(randomBytes(16).toString("hex"))

/** Grants a lease, keeps renewing it, and revokes it when the scope closes. */
export const make = Effect.fnUntraced(function* (
  { graceMillis = 0, ttlMillis }: Times,
  requestedId = drawId()
) {
  // The leader checks that the TTL is in range. Only NaN and Infinity are refused here, because a request
  // cannot carry them.
  if (!Number.isFinite(ttlMillis)) {
    const { leaseMillisMax: millisMax, leaseMillisMin: millisMin } = Limits
    return yield* new LeaseTimeOutOfRange({ ttlMillis, millisMin, millisMax })
  }
  const leases = yield* Leases
  const nowMillis = yield* MonotonicClock.now
  const lifeMillis = ttlMillis - graceMillis
  let untilMillis = nowMillis() + lifeMillis
  const clock = yield* Clock.Clock
  let untilWallMillis = clock.currentTimeMillisUnsafe() + lifeMillis
  const { leaseId } = yield* leases.grant({ leaseId: requestedId, ttlMillis: Math.ceil(ttlMillis) })
  // The grant may have waited behind an upload. Nothing relies on the lease yet, so its time can start again.
  if (untilMillis - nowMillis() < lifeMillis / timesPerLife) {
    const [sentAtMillis, sentAtWallMillis] = [nowMillis(), clock.currentTimeMillisUnsafe()]
    if (yield* Effect.isSuccess(Effect.timeout(leases.keepAlive(leaseId), lifeMillis))) {
      untilMillis = sentAtMillis + lifeMillis
      untilWallMillis = sentAtWallMillis + lifeMillis
    }
  }
  const lost = Deferred.makeUnsafe<void>()
  const ended = Deferred.makeUnsafe<void>()
  const markLost = () => {
    Deferred.doneUnsafe(lost, Effect.void)
    Deferred.doneUnsafe(ended, Effect.void)
  }
  /** Sleeps for `millis`, or until the lease ends if that is sooner. */
  const pause = (millis: number) =>
    Effect.sleep(Math.min(millis, MonotonicClock.remainingMillis(untilMillis, nowMillis())))

  /** Attempts one renewal and then pauses. Returns false once the lease must be treated as lost. */
  const renew = Effect.gen(function* () {
    const sentAtMillis = nowMillis()
    const sentAtWallMillis = clock.currentTimeMillisUnsafe()
    const remainingMillis = MonotonicClock.remainingMillis(untilMillis, sentAtMillis)
    if (remainingMillis === 0) return false
    const answer = yield* Effect.timeoutOption(
      Effect.result(leases.keepAlive(leaseId)),
      remainingMillis
    )
    if (Option.isNone(answer)) return false
    if (Deferred.isDoneUnsafe(lost)) return false
    if (answer.value._tag === "Success") {
      untilMillis = sentAtMillis + lifeMillis
      untilWallMillis = sentAtWallMillis + lifeMillis
      // A late answer has used up part of the lease's new time, so the pause counts from the request too.
      const dueAtMillis = sentAtMillis + lifeMillis / timesPerLife
      yield* pause(MonotonicClock.remainingMillis(dueAtMillis, nowMillis()))
      return true
    }
    if (answer.value.failure._tag === "LeaseUnknown") return false
    yield* pause(pauseMillis)
    return true
  })
  yield* Effect.repeat(renew, { while: (isAlive) => isAlive }).pipe(
    Effect.andThen(Effect.sync(markLost)),
    Effect.forkScoped
  )
  // Ignore a failure: if the cluster is unreachable, the lease expires anyway.
  const revoke = Effect.ignore(leases.revoke(leaseId))
  yield* Effect.addFinalizer(() => {
    Deferred.doneUnsafe(ended, Effect.void)
    return Effect.timeoutOption(revoke, Math.min(ttlMillis, revokeMillisMax))
  })
  const lease: HeldLease = {
    leaseId,
    isLost: () => nowMillis() >= untilMillis || Deferred.isDoneUnsafe(lost),
    isOverdue: () => clock.currentTimeMillisUnsafe() >= untilWallMillis,
    lost: CallerGuard.ofEffect(Deferred.await(lost)),
    ended: CallerGuard.ofEffect(Deferred.await(ended)),
    giveUp: Effect.sync(() => {
      untilMillis = 0
      markLost()
    })
  }
  return lease
})
