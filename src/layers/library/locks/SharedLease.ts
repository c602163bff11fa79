/**
 * One lease for many locks or queue items of a program (SPEC §23). It is granted on demand, replaced when it
 * is lost, and revoked one TTL after its last use, so that an idle program causes no renewals.
 *
 * A lease is never revoked for idleness while a caller has it. Proof:
 * `test/layers/library/locks/SharedLease.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Latch from "effect/Latch"
import * as Scope from "effect/Scope"
import * as Semaphore from "effect/Semaphore"
import type { LeaseId } from "../../../domain/Ids.ts"
import { Leases } from "../../../services/store/Leases.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as HeldLease from "./HeldLease.ts"

export interface SharedLease extends HeldLease.HeldLease {
  /**
   * Keeps the lease in use until you first call the returned function.
   * Call `retain` only while you have the lease.
   */
  readonly retain: () => () => void
  /** Gives later callers a new lease, and revokes this lease as soon as its last user has finished. */
  readonly drain: Effect.Effect<void>
}

/** Builds a function that runs `use` with the current lease, or with a new lease if there is none. */
export const make = Effect.fnUntraced(function* (times: HeldLease.Times, draw = HeldLease.drawId) {
  const parentScope = yield* Effect.scope
  const leases = yield* Leases
  const { ownIdPrefix = "" } = leases
  const nowMillis = yield* MonotonicClock.now
  const oneAtATime = yield* Semaphore.make(1)
  let current: { readonly lease: SharedLease; readonly scope: Scope.Closeable } | undefined
  /** Forgets the lease before it is revoked, so that a caller meanwhile gets a new lease. */
  const retire = (wait: Effect.Effect<void> = Effect.void) => {
    const scope = current?.scope
    current = undefined
    if (scope === undefined) return Effect.void
    return Effect.forkIn(Effect.andThen(wait, Scope.close(scope, Exit.void)), parentScope)
  }

  const replace = Effect.gen(function* () {
    yield* retire()
    const scope = yield* Scope.fork(parentScope)
    const leaseId = (ownIdPrefix + draw().slice(ownIdPrefix.length)) as LeaseId
    const held = yield* HeldLease.make(times, leaseId).pipe(
      Effect.provideService(Leases, leases),
      Scope.provide(scope),
      Effect.onError((cause) => Scope.close(scope, Exit.failCause(cause)))
    )
    const isUnused = Latch.makeUnsafe(true)
    let userCount = 0
    let usedAt = nowMillis()
    const retain = () => {
      userCount += 1
      isUnused.closeUnsafe()
      let isReleased = false
      return () => {
        if (isReleased) return
        isReleased = true
        userCount -= 1
        usedAt = nowMillis()
        if (userCount === 0) isUnused.openUnsafe()
      }
    }
    const drain = Effect.suspend(() =>
      current?.scope === scope ? Effect.asVoid(retire(isUnused.await)) : Effect.void
    )
    const lease: SharedLease = { ...held, drain: Effect.uninterruptible(drain), retain }
    const retireWhenIdle: Effect.Effect<unknown> = Effect.flatMap(isUnused.await, () => {
      if (current?.lease !== lease) return Effect.void
      if (userCount > 0) return retireWhenIdle
      const millis = MonotonicClock.remainingMillis(usedAt + times.ttlMillis, nowMillis())
      return millis === 0 ? retire() : Effect.andThen(Effect.sleep(millis), retireWhenIdle)
    })
    current = { lease, scope }
    yield* Effect.uninterruptible(Effect.forkIn(retireWhenIdle, scope))
    return lease
  })
  const obtain = oneAtATime.withPermit(
    Effect.suspend(() =>
      current === undefined || current.lease.isLost() ? replace : Effect.succeed(current.lease)
    )
  )

  return <A, E, R>(use: (lease: SharedLease) => Effect.Effect<A, E, R>) =>
    Effect.uninterruptibleMask((restore) => {
      const attempt: Effect.Effect<A, E | Effect.Error<typeof obtain>, R> = Effect.flatMap(
        restore(obtain),
        (lease) => {
          // The lease may have been retired since `obtain` chose it.
          if (current?.lease !== lease) return attempt
          const release = Effect.sync(lease.retain())
          return Effect.ensuring(restore(Effect.suspend(() => use(lease))), release)
        }
      )
      return attempt
    })
})
