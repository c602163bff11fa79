/**
 * `sealog run --watch`: runs the command, and replaces it when its variables change. The next command starts
 * only after every process of the previous command has exited.
 *
 * Proof: `test/e2e/RunWatch.test.ts`.
 */
import { type ChildProcess, spawnSync } from "node:child_process"
import { constants } from "node:os"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import * as ErrorCode from "../../../domain/ErrorCode.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as ClientFailure from "../../client/ClientFailure.ts"
import type * as Endpoints from "../../client/Endpoints.ts"
import type * as WholePrefix from "../../library/values/WholePrefix.ts"
import * as ChildExit from "../ChildExit.ts"
import * as Failure from "../Failure.ts"
import type * as Keyboard from "../Keyboard.ts"
import * as Output from "../Output.ts"
import { CommandProcess } from "../Process.ts"
import * as ProcessTree from "../ProcessTree.ts"
import * as Signals from "../Signals.ts"
import * as Changes from "./Changes.ts"
import * as Variables from "./Variables.ts"

export interface Options {
  readonly line: ReadonlyArray<string>
  readonly prefixes: ReadonlyArray<Uint8Array>
  readonly way: Endpoints.Sender
  readonly reading: Effect.Effect<NodeJS.ProcessEnv, ReadingFailure>
  readonly graceMillis: number
  readonly keyboard: Keyboard.Keyboard
}

type ReadingFailure = Variables.Refusal | WholePrefix.ReadFailure
type End = Failure.ChildEnded | ChildExit.CommandNotRun

/** The last of the `stopSignals` that has arrived. */
interface StopSignal {
  readonly signal: NodeJS.Signals
  /** No restart begins before this time. */
  readonly untilMillis: number
  /** No command was running, so no command's exit code answers the signal. */
  readonly isLate: boolean
}

/** What the readings, the signals and the restarts share. */
interface State {
  /** The newest variables that `run` accepts. */
  variables: NodeJS.ProcessEnv
  /** Opens when `variables` is assigned. */
  readonly reading: Latch.Latch
  child: ChildProcess | undefined
  stop: StopSignal | undefined
  /** Opens at one of the `stopSignals`, and closes when a restart begins. */
  readonly ending: Latch.Latch
}

/** During a restart, these signals end `run`. The other signals are only passed on. */
const stopSignals: ReadonlySet<NodeJS.Signals> = new Set(["SIGTERM", "SIGINT", "SIGHUP", "SIGQUIT"])
/** Lets the event loop deliver a pending signal, which must prevent the next command. */
const signalMillis = 10
/** Room for the command's path, and for the variable that `ProcessTree` adds. */
const spareBytes = 1_024

export const run = Effect.fnUntraced(function* (
  options: Options
): Effect.fn.Return<void, End | ReadingFailure, Scope.Scope> {
  const state: State = {
    variables: yield* options.reading,
    reading: Latch.makeUnsafe(),
    child: undefined,
    stop: undefined,
    ending: Latch.makeUnsafe()
  }
  // The first use of stderr makes a pipe non-blocking, also for a running command. A start undoes that.
  void (yield* CommandProcess).stderr
  yield* forwardSignals(state, options)
  const commands = Effect.repeat(runOne(state, options), { until: (end) => end === "ended" })
  yield* Effect.raceFirst(commands, follow(state, options))
})

/** Runs the command until it ends by itself or by a signal, or until it has been stopped for a restart. */
const runOne = Effect.fnUntraced(function* (
  state: State,
  { graceMillis, line: [name = "", ...args] }: Options
): Effect.fn.Return<"ended" | "stopped", End, Scope.Scope> {
  const processes = yield* ProcessTree.guarded(graceMillis / 1_000)
  yield* Effect.sleep(signalMillis)
  if (state.ending.isOpen()) return yield* endBySignal(state)
  const { variables } = state
  const start = () => {
    state.child = processes.start(name, args, variables)
    return state.child
  }
  const kill = Effect.andThen(
    Output.complain(
      `the command is still running ${graceMillis / 1_000} s after SIGTERM; sending SIGKILL`
    ),
    // A descendant that no signal reaches, such as that of another user, holds back only the next command.
    Effect.raceFirst(
      processes.stop("SIGKILL"),
      Effect.andThen(state.ending.await, processes.exited)
    )
  )
  const stop = Effect.flatMap(
    Effect.raceFirst(
      Effect.as(processes.stop("SIGTERM"), true),
      Effect.as(Effect.sleep(graceMillis), false)
    ),
    (isStopped) => (isStopped ? Effect.void : kill)
  )
  const command = yield* Effect.forkScoped(ChildExit.wait(name, start, stop), {
    startImmediately: true
  })
  const names = yield* Effect.raceFirst(
    Effect.as(Fiber.join(command), undefined),
    awaitChange(state, variables)
  )
  if (names === undefined) return "ended"
  yield* Output.complain(`restarting the command, because ${listOf(names)} changed`)
  yield* stop
  if (!state.ending.isOpen() || state.stop?.isLate === true) return "stopped"
  return yield* Effect.as(Fiber.join(command), "ended" as const)
}, Effect.scoped)

const endBySignal = ({ stop }: State): Failure.ChildEnded =>
  new Failure.ChildEnded({ code: 128 + constants.signals[stop!.signal] })

const listOf = (names: ReadonlyArray<string>): string =>
  names.length > 3 ? `${names.length} variables` : names.join(", ")

/** Waits until variables differ from `running`, and no signal holds a restart back. Returns their names. */
const awaitChange = Effect.fnUntraced(function* (
  state: State,
  running: NodeJS.ProcessEnv
): Effect.fn.Return<ReadonlyArray<string>> {
  const nowMillis = yield* MonotonicClock.now
  for (;;) {
    state.reading.closeUnsafe()
    const names = Object.keys({ ...running, ...state.variables }).filter(
      (name) => running[name] !== state.variables[name]
    )
    const holdMillis = state.stop === undefined ? 0 : state.stop.untilMillis - nowMillis()
    if (names.length === 0) yield* state.reading.await
    else if (holdMillis > 0) yield* Effect.sleep(holdMillis)
    else return yield* Effect.as(state.ending.close, names)
  }
})

/**
 * A command may be shutting down after a signal, and a restart would revive it. After SIGTERM, no restart
 * follows. A command can survive the other signals, so they hold a restart back only for the grace period.
 */
const forwardSignals = Effect.fnUntraced(function* (
  state: State,
  { graceMillis, keyboard }: Options
): Effect.fn.Return<void, never, Scope.Scope> {
  const nowMillis = yield* MonotonicClock.now
  const onSignal = (signal: NodeJS.Signals): void => {
    const { child, stop } = state
    if (stopSignals.has(signal)) {
      const untilMillis = signal === "SIGTERM" ? Infinity : nowMillis() + graceMillis
      state.stop = {
        signal,
        untilMillis: Math.max(untilMillis, stop?.untilMillis ?? untilMillis),
        isLate: child === undefined || (child.exitCode ?? child.signalCode) !== null
      }
      state.ending.openUnsafe()
    }
    keyboard.deliver(signal, child, () => child?.kill(signal))
  }
  yield* Effect.acquireRelease(
    Effect.sync(() => Signals.forward(Signals.all, onSignal)),
    (restore) => Effect.sync(restore)
  )
})

/** Keeps `state.variables` up to date. Values that `run` would refuse are reported, and wait for a change. */
function follow(state: State, { line, prefixes, reading, way }: Options): Effect.Effect<never> {
  let lastRefusal: string | undefined
  const refuse = (failure: Changes.Failure): Effect.Effect<void> => {
    const isNew = failure.message !== lastRefusal
    lastRefusal = failure.message
    return isNew ? report(failure, "") : Effect.void
  }
  const accept = (variables: NodeJS.ProcessEnv): Effect.Effect<void> => {
    const refusal = refusalOfSize(line, variables)
    if (refusal !== undefined) return refuse(refusal)
    lastRefusal = undefined
    state.variables = variables
    return Effect.asVoid(state.reading.open)
  }
  return Changes.follow({
    watches: prefixes.map(
      (prefix) => (onResponse) =>
        way.ask("never", (node) =>
          Stream.runForEach(node.Watch({ span: { _tag: "Prefix", prefix } }), () => onResponse)
        )
    ),
    reading: Effect.matchEffect(reading, {
      onSuccess: accept,
      onFailure: (failure) => (isRefusal(failure) ? refuse(failure) : Effect.fail(failure))
    }),
    report: (failure) => report(failure, ", and sealog keeps trying")
  })
}

const isRefusal = (failure: ReadingFailure): boolean =>
  failure._tag === "PrefixNotRead"
    ? failure.reason === "tooLarge"
    : ["PrefixEmpty", "VariableRefused", "VariablesDiffer"].includes(failure._tag)

function report(failure: Changes.Failure, retry: string): Effect.Effect<void> {
  const reason = ClientFailure.causeOf(failure).replace(Variables.notStarted, "")
  return Output.complain(`the command keeps its old values${retry}: ${reason} (${failure._tag})`)
}

/**
 * The system's limit on a whole environment would otherwise show only after the old command has been stopped.
 * Arguments count against the same limit, so a shell gets filler of the same size, and never a value.
 */
function refusalOfSize(
  line: ReadonlyArray<string>,
  variables: NodeJS.ProcessEnv
): ChildExit.CommandNotRun | undefined {
  const texts = [...line, ...Object.entries(variables).map(([name, value]) => `${name}=${value}`)]
  const filler = [spareBytes, ...texts.map((text) => Buffer.byteLength(text))].map((bytes) =>
    "x".repeat(bytes)
  )
  const { error } = spawnSync("/bin/sh", ["-c", ":", ...filler], { env: {}, stdio: "ignore" })
  return error !== undefined && ErrorCode.of(error) === "E2BIG"
    ? new ChildExit.CommandNotRun({ name: line[0]!, cause: error })
    : undefined
}
