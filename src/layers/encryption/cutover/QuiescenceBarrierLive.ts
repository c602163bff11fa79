/**
 * Implements the quiescence barrier, which pauses writes during a cutover.
 * `domain/encryption/cutover/Barrier` defines how the barrier's state changes, and this layer suspends and
 * resumes the waiting fibers.
 *
 * Proof: `test/layers/encryption/cutover/CutoverHeld.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Barrier from "../../../domain/encryption/cutover/Barrier.ts"
import { QuiescenceBarrier } from "../../../services/encryption/QuiescenceBarrier.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"

interface Waiter {
  readonly isDue: (state: Barrier.Barrier) => boolean
  readonly resume: () => void
}

const make = Effect.gen(function* () {
  const clock = yield* Clock.Clock
  let state = Barrier.initial
  let closedAt: number | undefined
  let closedMillis: number | undefined
  /**
   * The fibers that wait for the barrier to drain or to open, in order of arrival. During a cutover, every
   * request on the node may be waiting here.
   */
  const waiters = new Set<Waiter>()

  const setState = (next: Barrier.Barrier) => {
    state = next
    if (waiters.size === 0) return
    const dueWaiters = [...waiters].filter(({ isDue }) => isDue(state))
    for (const waiter of dueWaiters) waiters.delete(waiter)
    for (const { resume } of dueWaiters) resume()
  }
  const waitUntil = (isDue: (state: Barrier.Barrier) => boolean) =>
    Effect.callback<void>((resume) => {
      if (isDue(state)) return resume(Effect.void)
      const waiter = { isDue, resume: () => resume(Effect.void) }
      waiters.add(waiter)
      return Effect.sync(() => waiters.delete(waiter))
    })
  const now = () => MonotonicClock.nowMillisUnsafe(clock)

  return QuiescenceBarrier.of({
    state: () => state,
    letIn: (proposal) => {
      const next = Barrier.letIn(state, proposal)
      if (next !== undefined) state = next
      return next !== undefined
    },
    settle: (proposals) => setState(Barrier.settle(state, proposals)),
    enterTerm: (term) => setState(Barrier.enterTerm(state, term)),
    close: () => {
      closedAt ??= now()
      setState(Barrier.close(state))
    },
    open: () => {
      if (closedAt !== undefined) closedMillis = now() - closedAt
      closedAt = undefined
      setState(Barrier.open(state))
    },
    drained: waitUntil(Barrier.isDrained),
    opened: waitUntil(({ isClosed }) => !isClosed),
    closedForMillis: () => (closedAt === undefined ? undefined : now() - closedAt),
    closedMillis: () => closedMillis
  })
})

/**
 * Provides the barrier that a node uses by default. The barrier starts open. Each node needs its own barrier.
 */
export const layer: Layer.Layer<QuiescenceBarrier> = Layer.effect(QuiescenceBarrier, make)
