/**
 * The command line as it was typed, where the parser does not tell.
 *
 * What must never happen: bytes that an argument could not carry taken for the text that stands in their
 * place. Proof: `test/layers/command/Arguments.test.ts`, `test/e2e/KvBytes.test.ts`.
 */
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import { CommandProcess } from "./Process.ts"

/** Tells its place and not the argument, which may be a secret. */
export class ArgumentNotText extends Data.TaggedError("ArgumentNotText")<{
  readonly position: number
}> {
  override get message() {
    return `argument ${this.position} has bytes that are not UTF-8, or U+FFFD, which stands for such; give a value with --file, a key in base64 with --key-base64`
  }
}

/** The arguments of this command. */
export const typed: Effect.Effect<ReadonlyArray<string>> = Effect.map(CommandProcess, ({ argv }) =>
  argv.slice(2)
)

/** Node puts U+FFFD where an argument is not UTF-8, and nobody can tell which bytes it were. */
export const positionNotText = (line: ReadonlyArray<string>): number | undefined => {
  const at = line.findIndex((argument) => argument.includes("\u{fffd}") || !argument.isWellFormed())
  return at < 0 ? undefined : at + 1
}

/** Fails if an argument did not arrive as it was typed. */
export const arrived: Effect.Effect<void, ArgumentNotText> = Effect.flatMap(typed, (line) => {
  const position = positionNotText(line)
  return position === undefined ? Effect.void : Effect.fail(new ArgumentNotText({ position }))
})

/** Is the last argument behind `--`, where a dash is nothing but a dash? */
export const isLastLiteral = (line: ReadonlyArray<string>): boolean => {
  const end = line.indexOf("--")
  return end >= 0 && end < line.length - 1
}

/** What stands before `--`. */
const flagsIn = (line: ReadonlyArray<string>): ReadonlyArray<string> => {
  const end = line.indexOf("--")
  return line.slice(0, end < 0 ? line.length : end)
}

/** What a flag was given, the last time: for one that counts before the line is parsed. */
export const valueOf = (flag: string, line: ReadonlyArray<string>): string | undefined => {
  const flags = flagsIn(line)
  const at = flags.findLastIndex((one) => one === `--${flag}` || one.startsWith(`--${flag}=`))
  const given = flags[at]
  return given === `--${flag}` ? flags[at + 1] : given?.slice(flag.length + 3)
}

/** Is JSON asked for? Known also of a line that cannot be parsed. */
export const isJsonAsked = (line: ReadonlyArray<string>): boolean => {
  const flags = flagsIn(line)
  return flags.some((flag) => flag === "--json" || flag === "--json=true")
}
