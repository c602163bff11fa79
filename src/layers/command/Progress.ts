/**
 * Shows the progress of a command in one line on the terminal. The line appears once the command has run for
 * two seconds.
 *
 * Nothing is shown in a pipe or with `--json`. The line is always cleared before the command prints its
 * answer.
 * Proof: `test/layers/command/Progress.test.ts`, `test/e2e/Progress.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Option from "effect/Option"
import * as Scope from "effect/Scope"
import type * as Stream from "effect/Stream"
import * as PrintableText from "../../domain/PrintableText.ts"
import * as MonotonicClock from "../base/runtime/MonotonicClock.ts"
import type * as InputFile from "../procedures/InputFile.ts"
import * as Procedure from "../procedures/Procedure.ts"
import * as ProgressMeter from "../procedures/ProgressMeter.ts"
import * as Output from "./Output.ts"
import { CommandProcess } from "./Process.ts"

const quietMillis = 2_000
const betweenMillis = 250
/** How often to ask a node for its status. */
const lookMillis = 1_000
const clearLine = "\r\u001b[K"
/** The width to assume if the terminal does not report its width. */
const defaultColumns = 80

export type Progress = ProgressMeter.Counter
export type Task = ProgressMeter.Task

/** The progress of a task that runs elsewhere while the command waits. */
export interface Seen extends Task {
  readonly done: number
  /** Why the task will not end at its present pace. The line shows this text instead of the progress. */
  readonly obstacle?: string
}

const formatCount = (count: number): string => Math.round(count).toLocaleString("en")

const amount = (count: number, unit: Task["unit"]): string => {
  if (unit !== "bytes") return `${formatCount(count)} ${unit}`
  return count < 2 ** 30
    ? `${(count / 2 ** 20).toFixed(1)} MiB`
    : `${(count / 2 ** 30).toFixed(2)} GiB`
}

const time = (seconds: number): string =>
  seconds < 60 ? `${Math.ceil(seconds)} s` : `${Math.ceil(seconds / 60)} min`

/**
 * Formats a progress line. The rate is measured over a period of `millis` milliseconds. `before` is the
 * amount of work that was finished when that period began, and `done` is the amount that is finished now.
 */
export const lineOf = (task: Task, done: number, millis: number, before = 0): string => {
  const { total = 0, totalIs, unit } = task
  const rate = (1_000 * (done - before)) / millis
  const pace = `${amount(rate, unit)}/s`
  const isKnown = total > 0 && rate > 0 && (totalIs === undefined || done <= total)
  if (!isKnown) return `${amount(done, unit)}, ${pace}`
  const timeLeft = time(Math.max(0, total - done) / rate)
  if (totalIs === undefined) {
    const percent = Math.min(100, Math.floor((100 * done) / total))
    return `${percent} % of ${amount(total, unit)}, ${pace}, ${timeLeft} left`
  }
  const soFar = unit === "bytes" ? amount(done, unit) : formatCount(done)
  return `${soFar} of ${totalIs} ${amount(total, unit)}, ${pace}, ${totalIs} ${timeLeft} left`
}

/** Whether progress output is off. It is off with `--json`, and also when stderr is not a terminal. */
const isSilent = Effect.gen(function* () {
  const json = yield* Effect.serviceOption(Output.Json)
  return Option.getOrElse(json, () => false) || (yield* CommandProcess).stderr.isTTY !== true
})

/** The streams that show a progress line now. */
const drawn = new WeakSet<object>()

/** Erases the progress line, so that a command can print while it works. The line is soon redrawn. */
export const erase: Effect.Effect<void> = Effect.map(CommandProcess, ({ stderr }) => {
  if (drawn.delete(stderr)) stderr.write(clearLine)
})

/** Redraws the progress line on stderr until the scope closes, and then erases it. Skips an empty line. */
const keepDrawing = Effect.fnUntraced(function* (line: Effect.Effect<string>, pauseMillis: number) {
  const { stderr } = yield* CommandProcess
  // A write to a closed terminal fails, and the command must still remove its partial file.
  Output.listen(stderr)
  const show = Effect.map(line, (text) => {
    if (text === "") return
    drawn.add(stderr)
    // Truncate the line to the terminal's width. A wrapped line could not be erased completely.
    const room = (stderr.columns || defaultColumns) - 1
    stderr.write(`${clearLine}${PrintableText.inLine(text).slice(0, room)}`)
  })
  yield* Effect.addFinalizer(() => erase)
  const redraw = Effect.forever(Effect.andThen(show, Effect.sleep(pauseMillis)))
  yield* Effect.forkScoped(Effect.andThen(Effect.sleep(quietMillis), redraw))
})

/**
 * Shows the progress of the command's own work until the scope closes. `total` is an effect that fetches the
 * size of the task. `total` does not run if progress output is off.
 */
export const make = Effect.fnUntraced(function* <E>(
  initialTask: Task,
  total: Effect.Effect<number | undefined, E> = Effect.succeed(initialTask.total)
): Effect.fn.Return<Progress, never, Scope.Scope> {
  if (yield* isSilent) return { add: () => {} }
  const task = { ...initialTask }
  // The work must not wait for a node that does not report the size.
  const learnTotal = Effect.map(total, (size) => {
    task.total = size
  })
  yield* Effect.forkScoped(Effect.ignore(learnTotal), { startImmediately: true })
  const nowMillis = yield* MonotonicClock.now
  const from = nowMillis()
  let done = 0
  // Before the first byte of a pipe, the program that writes to it may be asking for a password.
  const isPipe = () => task.unit === "bytes" && task.total === undefined
  const line = Effect.sync(() =>
    isPipe() && done === 0 ? "" : lineOf(task, done, nowMillis() - from)
  )
  yield* keepDrawing(line, betweenMillis)
  return {
    add: (count) => {
      done += count
    }
  }
})

/**
 * Formats the progress line of a waiting command. The line starts with `what`, the name of the activity. The
 * progress comes next. If the progress is unknown, the line shows the elapsed time instead.
 *
 * The rate is measured from the first progress value that this instance received. The measurement restarts if
 * the progress falls below that value.
 */
export class Waiting {
  private readonly what: string
  private readonly fromMillis: number
  private first: { readonly seen: Seen; readonly atMillis: number } | undefined = undefined

  constructor(what: string, fromMillis: number) {
    this.what = what
    this.fromMillis = fromMillis
  }

  lineAt(atMillis: number, seen: Seen | undefined): string {
    if (seen?.obstacle !== undefined) return `${this.what}: ${seen.obstacle}`
    const isNext = this.first === undefined || (seen?.done ?? 0) < this.first.seen.done
    if (isNext) this.first = seen && { seen, atMillis }
    const { first } = this
    if (seen === undefined || first === undefined || first.atMillis === atMillis) {
      return `${this.what}, ${time((atMillis - this.fromMillis) / 1_000)} so far`
    }
    return `${this.what}: ${lineOf(seen, seen.done, atMillis - first.atMillis, first.seen.done)}`
  }
}

/**
 * Shows what the command is waiting for, until the scope closes. The effect `look` fetches the progress. That
 * effect runs only while the progress line is shown.
 */
export const wait = Effect.fnUntraced(function* <E>(
  what: string,
  look: Effect.Effect<Seen | undefined, E> = Effect.undefined
): Effect.fn.Return<void, never, Scope.Scope> {
  if (yield* isSilent) return
  const nowMillis = yield* MonotonicClock.now
  const waiting = new Waiting(what, nowMillis())
  const line = look.pipe(
    Effect.orElseSucceed(() => undefined),
    Effect.map((seen) => waiting.lineAt(nowMillis(), seen))
  )
  yield* keepDrawing(line, lookMillis)
})

/** Shows a progress line for the activity `what` while `work` runs. See {@link wait}. */
export const during =
  <F>(what: string, look?: Effect.Effect<Seen | undefined, F>) =>
  <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, Exclude<R, Scope.Scope>> =>
    Effect.scoped(Effect.andThen(wait(what, look), work))

const waitingForAnswer = "waiting for an answer"

/** Shows "waiting for an answer" if a request is slow, for example because of an election or a hung node. */
export const untilAnswered = during(waitingForAnswer)

/** Shows the line "waiting for an answer" until the scope closes. See {@link untilAnswered}. */
export const waitForAnswer = wait(waitingForAnswer)

/** Runs `work` with a `ProgressMeter` that draws on the terminal. */
export const metered = <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.provideService(work, ProgressMeter.ProgressMeter, { count: make, wait })

type Show<Event> = (event: Event) => Effect.Effect<void, never, Scope.Scope>

/**
 * Returns a function that switches to a new progress line. The function erases the current line, and then
 * runs `next`, which may draw the new line.
 */
const makeLine = Effect.map(Effect.scope, (parent) => {
  let scope = Scope.forkUnsafe(parent)
  return Effect.fnUntraced(function* <A>(next: Effect.Effect<A, never, Scope.Scope>) {
    yield* Scope.close(scope, Exit.void)
    scope = Scope.forkUnsafe(parent)
    return yield* Scope.provide(next, scope)
  })
})

/**
 * Runs `work`, and calls `show` for each event that `work` reports. A progress line that `show` draws is
 * erased at the next event.
 */
export const rendering = <Event, A, E, R>(
  show: Show<Event>,
  work: (report: Procedure.Report<Event>) => Effect.Effect<A, E, R>
) => Effect.scoped(Effect.flatMap(makeLine, (replace) => work((event) => replace(show(event)))))

/** Runs a procedure and returns its result. Calls `show` for each event (see {@link rendering}). */
export const follow = <Event extends { readonly _tag: string }, E, R>(
  procedure: Stream.Stream<Event, E, R>,
  show: Show<Exclude<Event, Procedure.Done<unknown>>>
) => rendering(show, (report) => Procedure.run(procedure, report))

const isRead = (event: { readonly _tag: string }): event is InputFile.Read => event._tag === "Read"

/**
 * Runs a procedure and returns its result. While a step reads the input, shows how many bytes it has read.
 */
export const followReading = Effect.fnUntraced(function* <
  Event extends { readonly _tag: string },
  E,
  R
>(procedure: Stream.Stream<Event, E, R>) {
  const replace = yield* makeLine
  let shownBytes = 0
  let progress: Progress | undefined
  const show = Effect.fnUntraced(function* (event: { readonly _tag: string }) {
    if (event._tag === "Step") yield* replace(Effect.void)
    if (!isRead(event)) return
    if (event.readBytes === 0) {
      progress = yield* replace(make({ unit: "bytes", total: event.totalBytes }))
    } else progress?.add(event.readBytes - shownBytes)
    shownBytes = event.readBytes
  })
  return yield* Procedure.run(procedure, show)
}, Effect.scoped)
