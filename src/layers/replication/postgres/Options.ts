/**
 * The options of `SharedLogSql`, their defaults and their checks.
 *
 * Proof: `test/layers/replication/postgres/Options.test.ts`.
 */
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { sharedLogNameMax } from "../../../domain/Limits.ts"
import { SettingRefused } from "../../../domain/SettingRefused.ts"
import { misspeltOf } from "../../base/calls/OptionArguments.ts"
import { pollMillis } from "./Following.ts"
import { defaultPatienceMillis } from "./Retry.ts"
import { isName } from "./Rules.ts"

/** The name, time limits and pool size of a log in PostgreSQL. Only `log` is required. */
export interface Options {
  /** The name of the log. One database holds any number of logs. */
  readonly log: string
  /** The prefix of the table names. Default: "sealog". */
  readonly tablePrefix?: string | undefined
  /**
   * How long the database may stay silent after a statement. Getting a connection has its own limit of the
   * same length. Default: 5 seconds.
   */
  readonly answerWithin?: Duration.Input | undefined
  /**
   * How long an unanswered statement is retried before the node stops. Default: 5 minutes. A node retries for
   * at least one minute, even if you set a shorter time.
   */
  readonly patience?: Duration.Input | undefined
  /**
   * The size of the connection pool for logs. All logs of one `SqlClient` share this pool, which is separate
   * from the application's pool. Default: 4. With 0, statements use the application's connections.
   */
  readonly connections?: number | undefined
  /**
   * How often `follow` polls. The interval starts at `min`, and doubles up to `max` while no entries arrive.
   * Default: 20 milliseconds and 1 second.
   */
  readonly lookAgain?: { readonly min: Duration.Input; readonly max: Duration.Input } | undefined
}

export const defaultTablePrefix = "sealog"
const connectionsMax = 1_000

/**
 * Validates the options. Most unknown options only cause a warning, because a program may keep its own
 * options in the same object.
 */
export const check = Effect.fnUntraced(function* ({
  answerWithin = "5 seconds",
  connections = 4,
  log,
  lookAgain = pollMillis,
  patience = defaultPatienceMillis,
  tablePrefix = defaultTablePrefix,
  ...others
}: Options) {
  if (typeof log !== "string" || !isName(log)) {
    return yield* invalid(
      "log",
      `a name of 1 to ${sharedLogNameMax} characters without NUL or a lone surrogate`
    )
  }
  if (typeof tablePrefix !== "string" || !/^[a-z_][a-z0-9_]{0,40}$/.test(tablePrefix)) {
    const expected = "1 to 41 lowercase letters, digits or underscores, not starting with a digit"
    return yield* invalid("tablePrefix", expected)
  }
  if (!Number.isInteger(connections) || connections < 0 || connections > connectionsMax) {
    return yield* invalid("connections", `a whole number from 0 to ${connectionsMax}`)
  }
  // The default prefix would begin a second store.
  if (tablePrefix === defaultTablePrefix && misspeltOf(others, "tablePrefix") !== undefined)
    return yield* invalid("tablePrefix", 'spelt "tablePrefix"')
  const unknownNames = Object.keys(others).join(", ")
  if (unknownNames !== "") {
    yield* Effect.logWarning(`the log ${log} ignores unknown options: ${unknownNames}`)
  }
  return {
    log,
    tablePrefix,
    connections,
    answerMillis: yield* millisOf("answerWithin", answerWithin, 1),
    patienceMillis: yield* millisOf("patience", patience, 0),
    pollMillisMin: yield* millisOf("lookAgain.min", lookAgain?.min, 0),
    pollMillisMax: yield* millisOf("lookAgain.max", lookAgain?.max, 0)
  }
})

const invalid = (setting: string, expected: string) =>
  new SettingRefused({ setting, reason: "invalid", expected })

function millisOf(
  name: string,
  input: Duration.Input,
  millisMin: number
): Effect.Effect<number, SettingRefused> {
  const duration = Number.isNaN(input) ? Option.none() : Duration.fromInput(input)
  return Option.isSome(duration) && Duration.toMillis(duration.value) >= millisMin
    ? Effect.succeed(Duration.toMillis(duration.value))
    : Effect.fail(invalid(name, `a duration of at least ${millisMin} ms, such as "5 seconds"`))
}
