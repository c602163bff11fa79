/**
 * Lets all nodes of a process share their periodic reads of a file (SPEC §17).
 *
 * A read that hangs keeps one of Node's four threads, which LMDB and the host need too. It cannot be
 * cancelled. So one read runs at a time, and the watchers wake together, to share one read of each file.
 * Proof: `test/layers/node/GoodGuest.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type * as Exit from "effect/Exit"
import type * as Scope from "effect/Scope"
import * as Periodic from "./Periodic.ts"

export interface File {
  /** Reads with equal paths are shared, so they must be interchangeable. */
  readonly path: string
  /** Names the file in a warning. */
  readonly name: string
}

interface Watcher {
  readonly warn: (problem: string) => void
  path?: string
  /** True if the last read hung. A file that hangs at every read gets only one warning. */
  hasHung?: boolean
}

interface Reading {
  readonly file: File
  readonly read: Effect.Effect<unknown, unknown>
  readonly waiters: Map<(exit: Exit.Exit<unknown, unknown>) => void, Watcher>
}

const Current = Context.Reference<Watcher | undefined>("sealog/FileWatcher", {
  defaultValue: () => undefined
})

/** A hang is counted in ticks, so that a pause of the whole process does not look like a hang. */
const tickMillis = 500
const hangTicks = 10

/** The watchers that wait for their next turn, by the length of the period. */
const pauses = new Map<
  number,
  { readonly timer: NodeJS.Timeout; readonly wakes: Set<() => void> }
>()
/** The reads in their order. Only the first is running, and every other read has a waiter. */
const queue = new Map<string, Reading>()
/** The watchers whose file has a problem that was logged. */
const warned = new Set<Watcher>()

/**
 * Like `Periodic.watch`, for a task that calls {@link read}. The task passes its file's problem, or
 * `undefined`, to `setProblem`. Only the first watcher of that file then calls `warn`.
 */
export const fork = Effect.fnUntraced(function* (
  name: string,
  warn: Watcher["warn"],
  task: (setProblem: (problem: string | undefined) => void) => Effect.Effect<void>
): Effect.fn.Return<void, never, Scope.Scope> {
  const watcher: Watcher = { warn }
  const hasSameFile = ({ path }: Watcher): boolean => path !== undefined && path === watcher.path
  const setProblem = (problem: string | undefined): void => {
    if (problem === undefined) return void warned.delete(watcher)
    if (!warned.has(watcher) && ![...warned].some(hasSameFile)) warn(problem)
    warned.add(watcher)
  }
  yield* Effect.addFinalizer(() => Effect.sync(() => warned.delete(watcher)))
  const step = Effect.andThen(nextTurn(yield* Periodic.WatchMillis), task(setProblem))
  yield* Periodic.forever(name, Effect.provideService(step, Current, watcher))
})

/** In a task of {@link fork}, waits for the shared read of the file. Any other caller reads at once. */
export const read = <A, E>(file: File, own: Effect.Effect<A, E>): Effect.Effect<A, E> =>
  Effect.flatMap(Current, (watcher) =>
    watcher === undefined ? own : (join(watcher, file, own) as Effect.Effect<A, E>)
  )

const nextTurn = (millis: number): Effect.Effect<void> =>
  Effect.callback((resume) => {
    const wakeAll = (): void => {
      pauses.delete(millis)
      for (const wake of pause.wakes) wake()
    }
    const pause = pauses.get(millis) ?? {
      timer: setTimeout(wakeAll, millis).unref(),
      wakes: new Set<() => void>()
    }
    const wake = (): void => resume(Effect.void)
    pauses.set(millis, pause)
    pause.wakes.add(wake)
    return Effect.sync(() => {
      pause.wakes.delete(wake)
      if (pause.wakes.size > 0) return
      clearTimeout(pause.timer)
      pauses.delete(millis)
    })
  })

const join = (watcher: Watcher, file: File, own: Reading["read"]): Reading["read"] =>
  Effect.callback<unknown, unknown>((resume) => {
    const isIdle = queue.size === 0
    const reading: Reading = queue.get(file.path) ?? { file, read: own, waiters: new Map() }
    watcher.path = file.path
    reading.waiters.set(resume, watcher)
    queue.set(file.path, reading)
    if (isIdle) runFirst()
    return Effect.sync(() => {
      reading.waiters.delete(resume)
      const [running] = queue.values()
      if (reading.waiters.size === 0 && reading !== running) queue.delete(file.path)
    })
  })

/** The read belongs to no node, so that closing a node never waits for it. */
function runFirst(): void {
  const [reading] = queue.values()
  if (reading === undefined) return
  const { file, waiters } = reading
  let ticks = 0
  let hasWarned = [...waiters.values()].some(({ hasHung }) => hasHung)
  const timer = setInterval(() => {
    if (++ticks >= hangTicks && !hasWarned) hasWarned = warnOfHang(file)
  }, tickMillis).unref()
  Effect.runFork(reading.read).addObserver((exit) => {
    clearInterval(timer)
    queue.delete(file.path)
    runFirst()
    for (const [resume, watcher] of waiters) {
      watcher.hasHung = ticks >= hangTicks
      resume(exit)
    }
  })
}

/** Warns through the first watcher in the queue, because the file's own nodes may have closed. */
function warnOfHang({ name }: File): boolean {
  const [watcher] = [...queue.values()].flatMap(({ waiters }) => [...waiters.values()])
  watcher?.warn(
    `${name}: a read hangs. Until it returns, this process cannot notice a replaced KEK in any file. Check the file's mount, and whether other work fills Node's thread pool`
  )
  return watcher !== undefined
}
