/**
 * Runs background tasks, so that none dies in silence (SPEC §11). Operators see a task's name.
 *
 * Proof: `test/layers/base/runtime/Periodic.test.ts`, `test/layers/node/FailedTasks.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"
import type * as Scope from "effect/Scope"
import * as Backoff from "../../../domain/Backoff.ts"
import * as StateDamage from "../../../domain/replication/integrity/StateDamage.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { TaskHalt } from "../../../services/replication/TaskHalt.ts"
import * as MonotonicClock from "./MonotonicClock.ts"

type Task<R> = Effect.Effect<unknown, never, R>
type Forked<R> = Effect.Effect<Fiber.Fiber<unknown>, never, R | Scope.Scope>

const pauses: Backoff.Pauses = { min: 1_000, max: 60_000 }

/** Runs `task` until it succeeds or the scope closes. After a defect, the task starts again. */
export const fork = <R>(name: string, task: Task<R>): Forked<R> =>
  Effect.forkScoped(restarting(name, task))

/** Repeats `step`, which waits for its work itself. */
export const forever = <R>(name: string, step: Task<R>): Forked<R> =>
  fork(name, Effect.forever(step))

/** Runs `task` after each pause of `millis`, until the scope closes. */
export const every = <R>(name: string, millis: number, task: Task<R>): Forked<R> =>
  forever(name, Effect.andThen(Effect.sleep(millis), task))

/** The pause of {@link watch}. A finding that needs two readings still comes well within 10 s. */
export const WatchMillis: Context.Reference<number> = Context.Reference("sealog/WatchMillis", {
  defaultValue: () => 2_000
})

/** Repeats a look at real files, in real time. */
export const watch = <R>(name: string, task: Task<R>): Forked<R> =>
  Effect.flatMap(WatchMillis, (millis) => inRealTime(name, millis, task))

/** Like {@link every}, but follows real time even on a test clock, and keeps no process alive. */
export function inRealTime<R>(name: string, millis: number, task: Task<R>): Forked<R> {
  const pause = Effect.callback<void>((resume) => {
    const timer = setTimeout(() => resume(Effect.void), millis).unref()
    return Effect.sync(() => clearTimeout(timer))
  })
  return forever(name, Effect.andThen(pause, task))
}

/** Forks a task that the node cannot serve without. A defect halts the node, so no request may cause one. */
export const forkVital = <R>(name: string, task: Task<R>): Forked<R | TaskHalt> =>
  Effect.forkScoped(
    Effect.catchDefect(task, (defect) =>
      Effect.andThen(
        report(name, defect),
        TaskHalt.use((halt) => Deferred.die(halt, defect))
      )
    )
  )

/** Like {@link fork}, in the current fiber. */
export const restarting = Effect.fnUntraced(function* <A, R>(
  name: string,
  task: Effect.Effect<A, never, R>
): Effect.fn.Return<A, never, R> {
  const nowMillis = yield* MonotonicClock.now
  for (let retries = 0; ; retries++) {
    const startMillis = nowMillis()
    const exit = yield* Effect.exit(task)
    if (Exit.isSuccess(exit)) return exit.value
    // An interruption arrives here only from a fiber that the task has joined.
    if (!Cause.hasInterruptsOnly(exit.cause)) yield* report(name, Cause.squash(exit.cause))
    if (nowMillis() - startMillis > pauses.max) retries = 0
    yield* Effect.sleep(Backoff.millis(retries, pauses))
  }
})

/** Reports a defect of work that is not repeated at once, such as the work for one connection. */
export const once = <R>(name: string, task: Task<R>): Effect.Effect<void, never, R> =>
  Effect.catchDefect(Effect.asVoid(task), (defect) => report(name, defect))

const report = Effect.fnUntraced(function* (task: string, defect: unknown): Effect.fn.Return<void> {
  const telemetry = Option.getOrUndefined(yield* Effect.serviceOption(Telemetry))
  if (telemetry === undefined) {
    return yield* Effect.logError(`the background task "${task}" failed`, Cause.die(defect))
  }
  const mark = Option.getOrUndefined(yield* Effect.serviceOption(DamageMark))
  if (mark !== undefined && StateDamage.isDamage(defect)) return mark.set("read")
  const reason = defect instanceof Error ? defect.message : String(defect)
  const nowMillis = yield* MonotonicClock.nowMillis
  const unreportedCount = telemetry.counters.failedTasks.add(task, nowMillis)
  if (unreportedCount === undefined) return
  const stack = defect instanceof Error ? defect.stack : undefined
  telemetry.report({ _tag: "TaskFailed", task, reason, stack, unreportedCount })
})
