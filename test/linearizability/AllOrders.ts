/**
 * A brute-force oracle: tries every order of the operations, with every subset of the unknown ones.
 *
 * It shares only the model with the checker: no events and no memoization. Use it for a few operations only.
 */
import type { Operation } from "./History.ts"
import { impossible, type Model, unknownOutcome } from "./Model.ts"

export function isLinearizable<State, Input, Output>(
  model: Model<State, Input, Output>,
  operations: ReadonlyArray<Operation<Input, Output>>
): boolean {
  const completed = operations.filter(({ returned }) => returned !== undefined)
  const unknownOperations = operations.filter(({ returned }) => returned === undefined)
  return subsetsOf(unknownOperations).some((subset) =>
    ordersOf([...completed, ...subset]).some((order) => isExplained(model, order))
  )
}

/** Returns whether the order respects real time and the model produces the recorded outputs. */
export function isExplained<State, Input, Output>(
  model: Model<State, Input, Output>,
  order: ReadonlyArray<Operation<Input, Output>>
): boolean {
  const isInTime = order.every((later, at) =>
    order.slice(0, at).every((earlier) => earlier.invokedAt <= (later.returned?.at ?? Infinity))
  )
  if (!isInTime) return false
  let state = model.initial
  for (const { input, returned } of order) {
    const nextState = model.step(state, input, returned ? returned.output : unknownOutcome)
    if (nextState === impossible) return false
    state = nextState
  }
  return true
}

function subsetsOf<A>(items: ReadonlyArray<A>): ReadonlyArray<ReadonlyArray<A>> {
  const [first, ...rest] = items
  if (first === undefined) return [[]]
  return subsetsOf(rest).flatMap((subset) => [subset, [first, ...subset]])
}

function ordersOf<A>(items: ReadonlyArray<A>): ReadonlyArray<ReadonlyArray<A>> {
  if (items.length === 0) return [[]]
  return items.flatMap((first, at) =>
    ordersOf(items.toSpliced(at, 1)).map((order) => [first, ...order])
  )
}
