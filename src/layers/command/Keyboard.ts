/**
 * Recognises Ctrl-C and Ctrl-\ for `sealog run` and `sealog lock`.
 *
 * A terminal sends these signals to the whole process group, and many programs skip their cleanup at a second
 * Ctrl-C. Node.js does not report the sender of a signal. So an idle `cat`, the witness, runs in the group: a
 * signal to the group ends the witness, and a signal to `sealog` alone does not.
 * Proof: `test/e2e/Keyboard.test.ts`.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { isatty } from "node:tty"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as RunningClock from "../base/runtime/RunningClock.ts"
import * as Failure from "./Failure.ts"

export interface Keyboard {
  /** Lets a signal from the keyboard reach the command once. For any other signal, calls `otherwise`. */
  readonly deliver: (
    signal: NodeJS.Signals,
    command: ChildProcess | undefined,
    otherwise: () => void
  ) => void
  /** Whether Ctrl-C was typed at any time. */
  readonly hasInterrupted: Effect.Effect<boolean>
}

/** A parent such as npm repeats Ctrl-C. For this long, a further signal counts as the keyboard's too. */
const restartMillis = 1_000
const answerMillisMax = 5_000

/** If Ctrl-C is typed within the scope, `sealog` ends by SIGINT instead of exiting with 130. */
export const watch: Effect.Effect<Keyboard, never, Scope.Scope> = Effect.gen(function* () {
  let isInterrupted = false
  let restart: NodeJS.Timeout | undefined
  const onExit = (_: unknown, signal: NodeJS.Signals | null): void => {
    isInterrupted ||= signal === "SIGINT"
    if (signal === null) return
    restart = setTimeout(() => {
      witness = startWitness().once("exit", onExit)
    }, restartMillis)
  }
  let witness = startWitness().once("exit", onExit)
  const hasInterrupted = Effect.suspend(() => Effect.map(probe(witness), () => isInterrupted))
  yield* Effect.addFinalizer(() =>
    Effect.map(hasInterrupted, (isTyped) => {
      clearTimeout(restart)
      if (witness.pid !== undefined) witness.off("exit", onExit).kill("SIGKILL")
      if (isTyped) process.once("exit", endBySignal)
    })
  )
  const deliver: Keyboard["deliver"] = (signal, command, otherwise) => {
    if (signal !== "SIGINT" && signal !== "SIGQUIT") return otherwise()
    Effect.runFork(probe(witness)).addObserver(() => {
      // A system without `sh` or `cat` has no witness.
      const isTyped = witness.exitCode === null ? witness.signalCode !== null : isatty(0)
      if (!isTyped) return otherwise()
      isInterrupted ||= signal === "SIGINT"
      if (command?.pid !== undefined) signalOwnGroup(command.pid, signal)
    })
  }
  return { deliver, hasInterrupted }
})

function startWitness(): ChildProcess {
  const script = "trap '' HUP TERM USR1 USR2 ALRM; ulimit -c 0; exec cat"
  const witness = spawn("/bin/sh", ["-c", script], {
    stdio: ["pipe", "pipe", "ignore"],
    env: { PATH: process.env.PATH }
  })
  witness.stdin?.on("error", () => {})
  return witness.on("error", () => {})
}

/** Waits until the witness has echoed a byte, or has ended. */
const probe = (witness: ChildProcess): Effect.Effect<unknown> =>
  RunningClock.timeoutOption(
    Effect.callback<void>((resume) => {
      if (witness.pid === undefined || (witness.exitCode ?? witness.signalCode) !== null)
        return resume(Effect.void)
      const onAnswer = (): void => {
        witness.off("exit", onAnswer).stdout?.off("data", onAnswer)
        resume(Effect.void)
      }
      witness.on("exit", onAnswer).stdout?.on("data", onAnswer)
      witness.stdin?.write("\n")
    }),
    answerMillisMax
  )

/** The terminal misses a command that has started a process group of its own, as `timeout` does. */
function signalOwnGroup(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(-pid, signal)
  } catch {
    // The command leads no group, so it has the signal already.
  }
}

/** After Ctrl-C, a shell continues its script unless SIGINT ended the command. `$?` is 130 either way. */
function endBySignal(exitCode: number): void {
  if (exitCode !== Failure.exitCodeInterrupted) return
  process.removeAllListeners("SIGINT").kill(process.pid, "SIGINT")
}
