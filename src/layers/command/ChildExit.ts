/**
 * Waits for the child command of `sealog lock` or `sealog run`, and turns its end into an exit code.
 *
 * Proof: `test/e2e/LockedCommand.test.ts`, `test/e2e/Run.test.ts`.
 */
import type { ChildProcess } from "node:child_process"
import { constants } from "node:os"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Runtime from "effect/Runtime"
import * as SystemReason from "../procedures/SystemReason.ts"
import * as Failure from "./Failure.ts"

export class CommandNotRun extends Data.TaggedError("CommandNotRun")<{
  readonly name: string
  readonly cause: NodeJS.ErrnoException
  readonly exitCode?: number
}> {
  override get [Runtime.errorExitCode](): number {
    return this.exitCode ?? 1
  }
  override get message(): string {
    // The text after an equals sign may be a secret. The system's message quotes the whole name too.
    const name = this.name.replace(/=.*/s, "=…")
    const { code } = this.cause
    const systemReason = name === this.name ? SystemReason.of(this.cause) : code
    const reason =
      code === "E2BIG"
        ? "its environment and arguments are too large for this system"
        : systemReason
    const advice = /^\w+=/.test(name)
      ? "; only a shell understands NAME=VALUE, so put `env` before it"
      : ""
    return `${name || "the empty command"} could not be run (${reason})${advice}`
  }
}

/** Calls `start`, and succeeds if the process exits with 0. An interruption runs `stop`. */
export const wait = (
  name: string,
  start: () => ChildProcess,
  stop: Effect.Effect<unknown>
): Effect.Effect<void, Failure.ChildEnded | CommandNotRun> =>
  Effect.callback((resume) => {
    const onError = (cause: Error) => resume(Effect.fail(new CommandNotRun({ name, cause })))
    const onExit = (exitCode: number | null, signal: NodeJS.Signals | null) => {
      const code = exitCode ?? 128 + constants.signals[signal!]
      resume(code === 0 ? Effect.void : Effect.fail(new Failure.ChildEnded({ code })))
    }
    // Node.js emits some start failures as an event, and throws others, such as an empty name.
    try {
      const child = start().once("exit", onExit)
      // A running process emits an error too, if a signal cannot be sent to it.
      child.on("error", (cause) => child.pid === undefined && onError(cause))
    } catch (cause) {
      onError(cause as Error)
    }
    return Effect.asVoid(stop)
  })
