/**
 * Runs the process that checks images, and restarts it if it dies. An image that makes native code abort is
 * then a finding, and the campaign continues.
 */
import { type ChildProcess, fork, type StdioOptions } from "node:child_process"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"
import type { Request } from "./CheckProcess.ts"
import type { Verdict } from "./ImageCheck.ts"
import type { Recording } from "./Recording.ts"

/** The process exited or timed out while it had an image open. */
export class CheckerGone extends Data.TaggedError("CheckerGone")<{ readonly how: string }> {}

const program = "test/power-loss/CheckProcess.ts"
const stderrLengthMax = 1_000

export interface Checker {
  readonly check: (request: Request) => Effect.Effect<Verdict, CheckerGone>
}

/** Creates a checker that lives until the scope closes. Send it one request at a time. */
export const make = (recording: Recording): Effect.Effect<Checker, never, Scope.Scope> =>
  Effect.gen(function* () {
    let child: ChildProcess | undefined
    /** The end of the child's stderr, where LMDB prints its reason before it aborts. */
    let stderrTail = ""
    const stop = Effect.sync(() => {
      child?.kill("SIGKILL")
      child = undefined
    })
    yield* Effect.addFinalizer(() => stop)
    const start = Effect.suspend(() => {
      if (child !== undefined) return Effect.succeed(child)
      const { directory, marksFile } = recording
      const stdio: StdioOptions = ["ignore", "ignore", "pipe", "ipc"]
      const newChild = fork(BuiltPrograms.pathOf(program), [directory, marksFile], { stdio })
      stderrTail = ""
      newChild.stderr?.setEncoding("utf8").on("data", (text) => {
        stderrTail = `${stderrTail}${text}`.slice(-stderrLengthMax)
      })
      child = newChild
      return Effect.as(answerOf<"ready">(newChild), newChild)
    })
    return {
      check: (request: Request) =>
        Effect.gen(function* () {
          const worker = yield* start
          // If the child has died since its last answer, `answerOf` reports the exit as a finding.
          worker.send(request, () => {})
          return yield* answerOf<Verdict>(worker)
        }).pipe(
          Effect.tapError(() => stop),
          Effect.mapError(
            ({ how }) => new CheckerGone({ how: `${how} ${stderrTail.trim()}`.trim() })
          )
        )
    }
  })

/** Waits for the child's next message. Fails if the child exits or times out first. */
const answerOf = <A>(child: ChildProcess) =>
  Effect.callback<A, CheckerGone>((resume) => {
    const detach = () => child.off("message", onMessage).off("exit", onExit)
    const onMessage = (message: unknown) => {
      detach()
      resume(Effect.succeed(message as A))
    }
    const onExit = (code: number | null, signal: string | null) => {
      detach()
      resume(Effect.fail(new CheckerGone({ how: signal ?? `exit code ${code}` })))
    }
    if (child.exitCode !== null || child.signalCode !== null) {
      return onExit(child.exitCode, child.signalCode)
    }
    child.once("message", onMessage)
    child.once("exit", onExit)
    return Effect.sync(detach)
  }).pipe(
    Effect.timeoutOrElse({
      duration: hangMillis,
      orElse: () => Effect.fail(new CheckerGone({ how: `no answer after ${hangMillis} ms` }))
    })
  )
