/**
 * The least level that `sealog serve` logs. With a file of `--config` it can be changed while the node
 * runs: change it there, and send SIGHUP. Proof: `test/e2e/Config.test.ts`.
 */
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as LogLevel from "effect/LogLevel"
import * as References from "effect/References"
import * as Arguments from "../Arguments.ts"
import * as Flags from "../Flags.ts"
import * as Output from "../Output.ts"
import { CommandProcess } from "../Process.ts"
import * as ConfigFile from "./ConfigFile.ts"
import * as Hangup from "./Hangup.ts"

/** Nothing was opened; a node that runs logs on at the level that it had. */
export class LogLevelUnknown extends Data.TaggedError("LogLevelUnknown")<{
  readonly given: string
}> {
  override get message() {
    const levels = LogLevel.values.map((level) => level.toLowerCase()).join(", ")
    return `${Flags.logLevelVariable} is "${this.given}"; make it one of ${levels}`
  }
}

const levelOf = (
  given: string | undefined
): Effect.Effect<LogLevel.LogLevel | undefined, LogLevelUnknown> => {
  if (given === undefined) return Effect.undefined
  const known = LogLevel.values.find((level) => level.toLowerCase() === given.toLowerCase())
  return known === undefined ? Effect.fail(new LogLevelUnknown({ given })) : Effect.succeed(known)
}

/** Answers whether a line of this level is logged now. */
export const watched = Effect.gen(function* () {
  const { env } = yield* CommandProcess
  const isByFlag = Arguments.valueOf("log-level", yield* Arguments.typed) !== undefined
  const given = yield* References.MinimumLogLevel
  const variable = isByFlag ? undefined : env[Flags.logLevelVariable]
  let least = (yield* levelOf(variable)) ?? given
  const readAgain = Effect.gen(function* () {
    least = (yield* levelOf(yield* ConfigFile.logLevel)) ?? given
  }).pipe(Effect.catch(({ message }) => Output.complain(message)))
  const nothingToRead = Output.complain(
    "there is nothing to read again: settings are read from a file if --config names one, and only the log level changes without a restart"
  )
  yield* Hangup.handled((yield* ConfigFile.hasFile) ? readAgain : nothingToRead)
  return (level: LogLevel.LogLevel) => LogLevel.isGreaterThanOrEqualTo(level, least)
})
