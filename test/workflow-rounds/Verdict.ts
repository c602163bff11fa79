/** Judges a journal: no stored step is repeated, none is lost, and all callers get the stored results. */
import { type Event, stepNames } from "./Journal.ts"

export interface Verdict {
  readonly storedCount: number
  /** Further executions of steps that had no stored result yet. */
  readonly retriedCount: number
  /**
   * Executions by a runner that reached the step before its result was stored, and began afterwards. No
   * storage can prevent this: a process can be frozen between its last read and the side effect.
   */
  readonly overtakenCount: number
  /** All other executions after the result was stored. */
  readonly repeated: ReadonlyArray<string>
  /** Steps without a stored result, and orders without an answer. */
  readonly lost: ReadonlyArray<string>
  /** Results that differ from the first one stored for their step. */
  readonly wrong: ReadonlyArray<string>
  /** Interrupted calls that no stopping runner explains. The repeat of such a call could hide a fault. */
  readonly interrupted: ReadonlyArray<string>
}

/** `ordersAtStop` are the orders that were running while a runner stopped gracefully. */
export function of(
  events: ReadonlyArray<Event>,
  ordersAtStop: ReadonlyArray<string> = []
): Verdict {
  const stored = new Map<string, string>()
  const answered = new Set<string>()
  for (const event of events.toReversed()) {
    if (event._tag === "Stored") stored.set(stepOf(event.result), event.result)
    if (event._tag === "Answered") answered.add(event.order)
  }
  const lost = events
    .flatMap((event) => (event._tag === "Ordered" ? [event.order, ...stepsOf(event.order)] : []))
    .filter((name) => !stored.has(name) && !answered.has(name))
  const wrong = events.flatMap((event) => {
    if ("result" in event)
      return stored.get(stepOf(event.result)) === event.result ? [] : [event.result]
    if (event._tag !== "Answered") return []
    const expected = stepsOf(event.order).map((step) => stored.get(step))
    return expected.join() === event.results.join() ? [] : [`${event.order} at ${event.runner}`]
  })
  const interrupted = events.flatMap((event) =>
    event._tag === "Interrupted" && !ordersAtStop.includes(event.order)
      ? [`${event.order} at ${event.runner}`]
      : []
  )
  return { storedCount: stored.size, ...executionsOf(events), lost, wrong, interrupted }
}

/** One line for each violation. */
export const violationsOf = (verdict: Verdict): ReadonlyArray<string> =>
  (["repeated", "lost", "wrong", "interrupted"] as const).flatMap((kind) =>
    verdict[kind].map((name) => `${kind}: ${name}`)
  )

const stepOf = (result: string) => result.slice(0, result.indexOf("#"))
const stepsOf = (order: string) => stepNames.map((name) => `${order}/${name}`)

function executionsOf(events: ReadonlyArray<Event>) {
  const [begun, stored, reachedEarly] = [new Set<string>(), new Set<string>(), new Set<string>()]
  const repeated: Array<string> = []
  let [retriedCount, overtakenCount] = [0, 0]
  for (const event of events) {
    // The watch may lag behind the workflow.
    if ("result" in event) stored.add(stepOf(event.result))
    if (!("step" in event)) continue
    const execution = `${event.step} at ${event.runner}`
    if (event._tag === "Reached") {
      if (!stored.has(event.step)) reachedEarly.add(execution)
      continue
    }
    const wasEarly = reachedEarly.delete(execution)
    if (!stored.has(event.step)) retriedCount += Number(begun.has(event.step))
    else if (wasEarly) overtakenCount += 1
    else repeated.push(execution)
    begun.add(event.step)
  }
  return { retriedCount, overtakenCount, repeated }
}
