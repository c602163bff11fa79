/**
 * Reads the raw command line, for details that the parser does not expose.
 *
 * Node.js replaces invalid UTF-8 in an argument with U+FFFD. Such an argument is rejected, because the
 * command would otherwise use a corrupted key or value.
 * Proof: `test/layers/command/Arguments.test.ts`, `test/e2e/KvBytes.test.ts`.
 */
import * as Context from "effect/Context"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import { CommandProcess } from "./Process.ts"

/** An argument is not valid UTF-8. The argument might be a secret, so the error gives only its position. */
export class ArgumentNotText extends Data.TaggedError("ArgumentNotText")<{
  readonly position: number
}> {
  override get message() {
    return `argument ${this.position} is not valid UTF-8 or contains the replacement character U+FFFD; pass a binary value with --file, or a binary key in base64 with --key-base64`
  }
}

/** The arguments of this command, as the process has received them. */
export const raw: Effect.Effect<ReadonlyArray<string>> = Effect.map(CommandProcess, ({ argv }) =>
  argv.slice(2)
)

/** The position of another program's name, if no `--` precedes it. */
export const ProgramAt: Context.Reference<number | undefined> = Context.Reference<
  number | undefined
>("sealog/ProgramAt", { defaultValue: () => undefined })

/** Like {@link raw}, with `--` before another program's name, so that this program gets all that follows. */
export const typed: Effect.Effect<ReadonlyArray<string>> = Effect.zipWith(
  raw,
  ProgramAt,
  (line, at) => (at === undefined ? line : line.toSpliced(at, 0, "--"))
)

/**
 * Returns the 1-based position of the first argument that is not valid text. Node.js replaces invalid UTF-8
 * with U+FFFD, so the original bytes are lost.
 */
export const positionNotText = (line: ReadonlyArray<string>): number | undefined => {
  const at = line.findIndex((argument) => argument.includes("\u{fffd}") || !argument.isWellFormed())
  return at < 0 ? undefined : at + 1
}

/** Fails if an argument is not valid UTF-8. */
export const arrived: Effect.Effect<void, ArgumentNotText> = Effect.flatMap(raw, (line) => {
  const position = positionNotText(line)
  return position === undefined ? Effect.void : Effect.fail(new ArgumentNotText({ position }))
})

/** Returns the arguments before `--`. */
const flagsIn = (line: ReadonlyArray<string>): ReadonlyArray<string> => {
  const end = line.indexOf("--")
  return line.slice(0, end < 0 ? line.length : end)
}

/** Returns the value of a flag's last occurrence. Use it for flags that are needed before the parser runs. */
export const valueOf = (flag: string, line: ReadonlyArray<string>): string | undefined => {
  const flags = flagsIn(line)
  const at = flags.findLastIndex(
    (argument) => argument === `--${flag}` || argument.startsWith(`--${flag}=`)
  )
  const match = flags[at]
  return match === `--${flag}` ? flags[at + 1] : match?.slice(flag.length + 3)
}

/** Whether the line contains `--json`. Also works for a line that the parser rejects. */
export const isJsonAsked = (line: ReadonlyArray<string>): boolean => {
  const flags = flagsIn(line)
  return flags.some((flag) => flag === "--json" || flag === "--json=true")
}
