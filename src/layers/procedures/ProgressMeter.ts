/**
 * Lets the caller of a single long task, such as an export, display the task's progress.
 *
 * The default meter shows nothing; the command line provides a meter that draws on the terminal. A task that
 * has several steps emits events instead (see `Procedure`).
 * Proof: `test/layers/procedures/ProgressMeter.test.ts`, `test/e2e/Progress.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"

export interface Task {
  readonly unit: "bytes" | "entries" | "keys" | "rows"
  /** The total amount of work. The field is absent if the total is not known in advance. */
  readonly total?: number | undefined
  /** If `total` is an estimate or an upper bound, the meter prints these words before the total. */
  readonly totalIs?: "about" | "at most"
}

export interface Counter {
  /** Adds to the amount of work that is done. */
  readonly add: (count: number) => void
}

export interface ProgressMeter {
  /** Shows a counter until the scope closes. The effect `total` runs only if progress is displayed. */
  readonly count: <E>(
    task: Task,
    total?: Effect.Effect<number | undefined, E>
  ) => Effect.Effect<Counter, never, Scope.Scope>
  /** Shows the text `activity` until the scope closes. Use it for work whose progress cannot be measured. */
  readonly wait: (activity: string) => Effect.Effect<void, never, Scope.Scope>
}

const silent: ProgressMeter = {
  count: () => Effect.succeed({ add: () => {} }),
  wait: () => Effect.void
}

export const ProgressMeter: Context.Reference<ProgressMeter> = Context.Reference(
  "sealog/ProgressMeter",
  { defaultValue: () => silent }
)

export const count: ProgressMeter["count"] = (task, total) =>
  Effect.flatMap(ProgressMeter, (meter) => meter.count(task, total))

/** Shows `activity` while `work` runs. */
export const during =
  (activity: string) =>
  <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, Exclude<R, Scope.Scope>> =>
    Effect.flatMap(ProgressMeter, ({ wait }) => Effect.scoped(Effect.andThen(wait(activity), work)))
