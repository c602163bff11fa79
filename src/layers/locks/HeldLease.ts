/**
 * A lease that a program keeps alive for as long as it needs it (SPEC §23).
 *
 * It counts from when it has asked, so it gives up before the cluster does. What must never happen: a program
 * that goes on as if it had a lease that may have ended. Proof: `test/layers/locks/HeldLease.test.ts`.
 */
import { randomBytes } from "node:crypto"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Option from "effect/Option"
import * as Scope from "effect/Scope"
import * as Semaphore from "effect/Semaphore"
import { LeaseId } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import { LeaseTimeOutOfRange, LeaseUnknown } from "../../domain/lease/Errors.ts"
import { Leases } from "../../services/requests/Leases.ts"
import * as MonotonicClock from "../MonotonicClock.ts"

export interface HeldLease {
  readonly leaseId: LeaseId
  readonly isLost: () => boolean
  /** Returns when it may have ended. */
  readonly lost: Effect.Effect<void>
  /** Like `lost`, but also returns when the scope of the lease closes, before the lease is revoked. */
  readonly ended: Effect.Effect<void>
  /** It is not kept alive any more, nor is anything that has it. */
  readonly giveUp: Effect.Effect<void>
}

/** It is kept alive this often in its time. */
export const timesPerLife = 3
const pauseMillis = 100
/** An election takes less. A lease that is not revoked ends by itself. */
const revokeMillisMax = 2_000

export interface Times {
  /** How long the cluster keeps it for a process that is not heard of. */
  readonly ttlMillis: number
  /** It counts as lost so long before it may end: what depends on it is stopped by then. */
  readonly graceMillis?: number
}

/** An id that nobody else has: of a lease that is to be granted, or of a place in a line. */
export const drawId = (): LeaseId => LeaseId.make(randomBytes(16).toString("hex"))

/** Granted, kept alive, and revoked when the scope closes. */
export const make = Effect.fnUntraced(function* (
  { graceMillis = 0, ttlMillis }: Times,
  drawn = drawId()
) {
  // The leader checks the range, but a request can carry only a finite number.
  if (!Number.isFinite(ttlMillis)) {
    const { leaseMillisMax: millisMax, leaseMillisMin: millisMin } = Limits
    return yield* new LeaseTimeOutOfRange({ ttlMillis, millisMin, millisMax })
  }
  const leases = yield* Leases
  const nowMillis = yield* MonotonicClock.now
  const lifeMillis = ttlMillis - graceMillis
  let untilMillis = nowMillis() + lifeMillis
  const { leaseId } = yield* leases.grant({ leaseId: drawn, ttlMillis: Math.ceil(ttlMillis) })
  const lost = Deferred.makeUnsafe<void>()
  const ended = Deferred.makeUnsafe<void>()
  const markLost = () => {
    Deferred.doneUnsafe(lost, Effect.void)
    Deferred.doneUnsafe(ended, Effect.void)
  }
  /** Never sleeps past the end of the lease. */
  const pause = (millis: number) =>
    Effect.sleep(Math.min(millis, Math.max(0, untilMillis - nowMillis())))

  /** Is it still there, as far as this program knows? */
  const kept = Effect.gen(function* () {
    const askedAt = nowMillis()
    const left = untilMillis - askedAt
    if (left <= 0) return false
    const answer = yield* Effect.timeoutOption(Effect.result(leases.keepAlive(leaseId)), left)
    if (Option.isNone(answer)) return false
    if (Deferred.isDoneUnsafe(lost)) return false
    if (answer.value._tag === "Success") {
      untilMillis = askedAt + lifeMillis
      yield* pause(lifeMillis / timesPerLife)
      return true
    }
    if (answer.value.failure instanceof LeaseUnknown) return false
    yield* pause(pauseMillis)
    return true
  })
  yield* Effect.repeat(kept, { while: (isKept) => isKept }).pipe(
    Effect.andThen(Effect.sync(markLost)),
    Effect.forkScoped
  )
  // It ends by itself where the cluster is out of reach.
  const revoked = Effect.ignore(leases.revoke(leaseId))
  yield* Effect.addFinalizer(() => {
    Deferred.doneUnsafe(ended, Effect.void)
    return Effect.timeoutOption(revoked, Math.min(ttlMillis, revokeMillisMax))
  })
  const held: HeldLease = {
    leaseId,
    isLost: () => nowMillis() >= untilMillis || Deferred.isDoneUnsafe(lost),
    lost: Deferred.await(lost),
    ended: Deferred.await(ended),
    giveUp: Effect.sync(() => {
      untilMillis = 0
      markLost()
    })
  }
  return held
})

/** One for all that a program holds; another one when it is lost. */
export const makeRenewed = Effect.fnUntraced(function* (times: Times, draw = drawId) {
  const own = yield* Effect.scope
  const leases = yield* Leases
  const oneAtATime = yield* Semaphore.make(1)
  let current: { readonly lease: HeldLease; readonly scope: Scope.Closeable } | undefined
  const another = Effect.gen(function* () {
    if (current !== undefined) yield* Effect.forkIn(Scope.close(current.scope, Exit.void), own)
    const scope = yield* Scope.fork(own)
    const lease = yield* make(times, draw()).pipe(
      Effect.provideService(Leases, leases),
      Scope.provide(scope),
      Effect.onError((cause) => Scope.close(scope, Exit.failCause(cause)))
    )
    current = { lease, scope }
    return lease
  })
  return oneAtATime.withPermits(1)(
    Effect.suspend(() =>
      current === undefined || current.lease.isLost() ? another : Effect.succeed(current.lease)
    )
  )
})
