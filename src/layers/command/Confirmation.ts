/**
 * Asks whoever sits at the terminal before something is done that cannot be undone.
 *
 * The question goes to stderr, since stdout is for the answer. What must never happen: anything but a yes
 * taken for one; a program that waits for an answer that nobody will type. Proof:
 * `test/e2e/EncryptionEnable.test.ts`.
 */
import { createInterface } from "node:readline"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Output from "./Output.ts"
import { CommandProcess } from "./Process.ts"

export const isGiven = Flag.Boolean("yes").pipe(
  Flag.withDescription("Do not ask for a confirmation; needed without a terminal and with --json"),
  Flag.withDefault(false)
)

/** Nobody was asked, and nothing was done. */
export class ConfirmationMissing extends Data.TaggedError("ConfirmationMissing") {
  override get message() {
    return "this cannot be undone, and nobody can be asked for a confirmation without a terminal or with --json, so nothing was done; give --yes if you are sure"
  }
}

/** Somebody was asked, and nothing was done. */
export class ConfirmationRefused extends Data.TaggedError("ConfirmationRefused") {
  override get message() {
    return "the answer was not yes, so nothing was done"
  }
}

/** Fails before anything is done if a confirmation is needed that nobody can give. */
export const possible = Effect.fnUntraced(function* (isConfirmed: boolean) {
  const process = yield* CommandProcess
  const isAnybodyThere = process.stdin.isTTY === true && process.stderr.isTTY === true
  if (!isConfirmed && (!isAnybodyThere || (yield* Output.Json))) {
    return yield* new ConfirmationMissing()
  }
})

/** The line that is typed; an empty one if the terminal is closed. */
export const typed = (question: string): Effect.Effect<string> =>
  Effect.flatMap(CommandProcess, ({ stderr, stdin }) =>
    Effect.callback<string>((resume) => {
      // Without its own editing Ctrl-C stays a signal.
      const lines = createInterface({ input: stdin, terminal: false })
      const closed = () => {
        stderr.write("\n")
        resume(Effect.succeed(""))
      }
      lines.once("close", closed)
      lines.once("line", (line) => {
        lines.off("close", closed)
        lines.close()
        resume(Effect.succeed(line))
      })
      stderr.write(`${question} `)
      return Effect.sync(() => {
        lines.off("close", closed)
        lines.close()
      })
    })
  )

/** Fails unless the answer is yes. */
export const ask = Effect.fnUntraced(function* (question: string) {
  if (!/^\s*y(es)?\s*$/i.test(yield* typed(`${question} [y/N]`)))
    return yield* new ConfirmationRefused()
})
