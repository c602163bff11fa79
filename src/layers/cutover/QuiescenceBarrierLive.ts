/** The quiescence barrier: the pure transitions of `domain/cutover/Barrier`, and those who wait. */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Barrier from "../../domain/cutover/Barrier.ts"
import { QuiescenceBarrier } from "../../services/cutover/QuiescenceBarrier.ts"
import * as MonotonicClock from "../MonotonicClock.ts"

interface Waiter {
  readonly isDue: (state: Barrier.Barrier) => boolean
  readonly resume: () => void
}

const make = Effect.gen(function* () {
  const clock = yield* Clock.Clock
  let state = Barrier.initial
  let closedAt: number | undefined
  let closedMillis: number | undefined
  /** In order of arrival; all requests of a node may be here, and leave in one turn. */
  const waiting = new Set<Waiter>()

  const become = (next: Barrier.Barrier) => {
    state = next
    if (waiting.size === 0) return
    const due = [...waiting].filter(({ isDue }) => isDue(state))
    for (const waiter of due) waiting.delete(waiter)
    for (const { resume } of due) resume()
  }
  const until = (isDue: (state: Barrier.Barrier) => boolean) =>
    Effect.callback<void>((resume) => {
      if (isDue(state)) return resume(Effect.void)
      const waiter = { isDue, resume: () => resume(Effect.void) }
      waiting.add(waiter)
      return Effect.sync(() => waiting.delete(waiter))
    })
  const now = () => MonotonicClock.nowMillisUnsafe(clock)

  return QuiescenceBarrier.of({
    state: () => state,
    letIn: (proposal) => {
      const next = Barrier.letIn(state, proposal)
      if (next !== undefined) state = next
      return next !== undefined
    },
    settle: (settled) => become(Barrier.settle(state, settled)),
    enterTerm: (term) => become(Barrier.enterTerm(state, term)),
    close: () => {
      closedAt ??= now()
      become(Barrier.close(state))
    },
    open: () => {
      if (closedAt !== undefined) closedMillis = now() - closedAt
      closedAt = undefined
      become(Barrier.open(state))
    },
    drained: until(Barrier.isDrained),
    opened: until(({ isClosed }) => !isClosed),
    closedForMillis: () => (closedAt === undefined ? undefined : now() - closedAt),
    closedMillis: () => closedMillis
  })
})

export const layer: Layer.Layer<QuiescenceBarrier> = Layer.effect(QuiescenceBarrier, make)
