/** Reads the commands of a page, and runs them in turn. Proof: `test/scripts/Bench.test.ts`. */
import { spawn } from "node:child_process"
import { join } from "node:path"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"

export interface Step {
  /** The heading of the section that publishes the figures. */
  readonly section: string
  /** Words that are separated by spaces. No shell reads them. */
  readonly command: string
}

export class StepsFailed extends Data.TaggedError("StepsFailed")<{
  readonly commands: ReadonlyArray<string>
}> {
  override get message(): string {
    return ["these commands failed, so do not use their figures:", ...this.commands].join("\n  ")
  }
}

const root = join(import.meta.dirname, "../..")
const stepMillisMax = 60 * 60_000

/** Each line of the page that begins with `npm run` is a step. */
export const parse = (page: string): ReadonlyArray<Step> =>
  page.split(/^#+ /m).flatMap((text) => {
    const [section = "", ...lines] = text.split(/\r?\n/)
    return lines
      .filter((line) => line.startsWith("npm run "))
      .map((command) => ({ section, command }))
  })

/** Runs every step, even after one has failed. The commands print to this process's stdout and stderr. */
export const run = (
  steps: ReadonlyArray<Step>,
  say: (line: string) => Effect.Effect<void>
): Effect.Effect<void, StepsFailed> =>
  Effect.gen(function* () {
    const startedAt = performance.now()
    const commands: Array<string> = []
    for (const [at, { command, section }] of steps.entries()) {
      const label = `[${at + 1}/${steps.length}]`
      yield* say(`\n${label} ${section}: ${command}`)
      const stepStartedAt = performance.now()
      const failure = yield* failureOf(command)
      if (failure !== undefined) commands.push(command)
      const outcome = failure === undefined ? "done" : `FAILED (${failure})`
      yield* say(
        `${label} ${outcome} after ${timeSince(stepStartedAt)}; ${timeSince(startedAt)} in all`
      )
    }
    if (commands.length > 0) return yield* new StepsFailed({ commands })
  })

/** Runs the command, and returns why it failed, if it did. */
const failureOf = (command: string): Effect.Effect<string | undefined> =>
  Effect.callback((resume, signal) => {
    const [program, ...words] = command.split(" ")
    spawn(program!, words, { cwd: root, signal, stdio: ["ignore", 1, 2], timeout: stepMillisMax })
      .once("error", ({ message }) => resume(Effect.succeed(message)))
      .once("exit", (code, killedBy) =>
        resume(Effect.succeed(code === 0 ? undefined : (killedBy ?? `exit code ${code}`)))
      )
  })

function timeSince(startedAt: number): string {
  const seconds = Math.round((performance.now() - startedAt) / 1_000)
  return `${Math.floor(seconds / 60)} min ${seconds % 60} s`
}
