/**
 * Reports a lost lock to the caller of `Locks.take`, even if the calling fiber has ended (SPEC §23).
 *
 * If the lock is lost and no running fiber learns of the loss, closing the scope fails with the defect
 * `LockLost`.
 * Proof: `test/layers/library/locks/LockLoss.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import { LockLost } from "../../../domain/store/lease/Errors.ts"
import type { Held } from "../../../services/library/Locks.ts"

/** Marks an interruption as caused by a lost lock, so that the scope's finalizer can recognize it. */
class Reason extends Context.Service<Reason, LockLost>()("sealog/LockLoss/Reason") {}

/**
 * Watches a held lock. If the lock is lost, logs the loss, interrupts the fiber that took the lock, and adds
 * `LockLost` to the exit of the scope. `isKept` finds a loss that a blocked thread has hidden until the end.
 */
export const report = Effect.fnUntraced(function* (
  name: string,
  { fencing, lost }: Held,
  isKept: Effect.Effect<boolean>
) {
  const taker = yield* Effect.withFiber(Effect.succeed)
  let loss: LockLost | undefined
  let isNotified = false
  const recordLoss = Effect.suspend(() => {
    loss = new LockLost({ name })
    const fields = { event: "LockLost", lock: name, fencing }
    return Effect.as(Effect.annotateLogs(Effect.logError(loss.message), fields), loss)
  })
  yield* Effect.addFinalizer(
    Effect.fnUntraced(function* (exit) {
      if (loss === undefined && Exit.isSuccess(exit) && !(yield* isKept)) yield* recordLoss
      if (loss !== undefined && (!isNotified || isCausedBy(exit, loss))) yield* Effect.die(loss)
    })
  )
  const notify = Effect.gen(function* () {
    const reason = yield* recordLoss
    isNotified ||= taker.pollUnsafe() === undefined
    taker.interruptUnsafe(undefined, Context.make(Reason, reason))
  })
  // Start the forked fiber at once, so that it waits for `lost` before the caller does. On a loss, the forked
  // fiber then wakes first, and logs the loss before the caller closes the scope.
  yield* Effect.forkScoped(Effect.andThen(lost, Effect.uninterruptible(notify)), {
    startImmediately: true
  })
  const held: Held = {
    fencing,
    lost: Effect.map(lost, () => {
      isNotified = true
    })
  }
  return held
})

const isCausedBy = (exit: Exit.Exit<unknown, unknown>, loss: LockLost): boolean =>
  Exit.isFailure(exit) && Context.getOrUndefined(Cause.annotations(exit.cause), Reason) === loss
