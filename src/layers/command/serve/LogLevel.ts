/**
 * The minimum log level of `sealog serve`. To change it while the node runs, edit the `--config` file and
 * send SIGHUP. Proof: `test/e2e/Config.test.ts`.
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

/** A starting node fails before it opens anything. A running node keeps its previous level. */
export class LogLevelUnknown extends Data.TaggedError("LogLevelUnknown")<{
  readonly given: string
}> {
  override get message() {
    const levels = LogLevel.values.map((level) => level.toLowerCase()).join(", ")
    return `${Flags.logLevelVariable} is "${this.given}"; set it to one of ${levels}`
  }
}

const levelOf = (
  name: string | undefined
): Effect.Effect<LogLevel.LogLevel | undefined, LogLevelUnknown> => {
  if (name === undefined) return Effect.undefined
  const match = LogLevel.values.find((level) => level.toLowerCase() === name.toLowerCase())
  return match === undefined
    ? Effect.fail(new LogLevelUnknown({ given: name }))
    : Effect.succeed(match)
}

/** Returns a predicate that checks a level against the current minimum, which SIGHUP can change. */
export const watched = Effect.gen(function* () {
  const { env } = yield* CommandProcess
  const isByFlag = Arguments.valueOf("log-level", yield* Arguments.typed) !== undefined
  const defaultLevel = yield* References.MinimumLogLevel
  const variable = isByFlag ? undefined : env[Flags.logLevelVariable]
  let minimum = (yield* levelOf(variable)) ?? defaultLevel
  const reload = Effect.gen(function* () {
    minimum = (yield* levelOf(yield* ConfigFile.logLevel)) ?? defaultLevel
  }).pipe(Effect.catch(({ message }) => Output.complain(message)))
  const reportNoConfig = Output.complain(
    "nothing to reload: the node was started without --config, and only the log level in that file can change without a restart"
  )
  yield* Hangup.handled((yield* ConfigFile.hasFile) ? reload : reportNoConfig)
  return (level: LogLevel.LogLevel) => LogLevel.isGreaterThanOrEqualTo(level, minimum)
})
