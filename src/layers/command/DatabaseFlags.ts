/**
 * The flags that name a log in PostgreSQL, for `sealog serve` and `sealog log move`.
 *
 * Proof: `test/e2e/DatabaseMove.test.ts`.
 */
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Limits from "../../domain/Limits.ts"
import * as Flags from "./Flags.ts"
import { CommandProcess } from "./Process.ts"

export interface DatabaseFlags {
  readonly database: string
  readonly databaseLog: string | undefined
  readonly databasePasswordFile: string | undefined
}

const defaultLog = "sealog"

export const logOf = ({ databaseLog }: DatabaseFlags): string => databaseLog ?? defaultLog

export const database: Flag.Flag<string> = Flags.textFlag("database").pipe(
  Flag.withMetavar("URL"),
  Flag.withDescription("PostgreSQL database that holds the log")
)

export const others: {
  readonly databaseLog: Flag.Flag<string | undefined>
  readonly databasePasswordFile: Flag.Flag<string | undefined>
} = {
  databaseLog: Flags.textFlag("database-log").pipe(
    Flag.withMetavar("NAME"),
    Flag.filter(
      (text) => text !== "" && text.length <= Limits.sharedLogNameMax,
      () => `Expected 1 to ${Limits.sharedLogNameMax} characters`
    ),
    // The name appears in every log line, and a URL can hold a password.
    Flag.filter(
      (text) => !/^postgres(ql)?:\/\//.test(text),
      () => "Expected a name; the URL belongs to --database"
    ),
    Flag.withDescription(`Name of the log in the database. Default: ${defaultLog}`),
    Flags.given
  ),
  databasePasswordFile: Flags.optionalSetting(
    "database-password-file",
    "FILE",
    "File with the database's password; it is read for each new connection"
  )
}

/** Removes the URL from the environment, so that a child such as `--kek-command` gets no password. */
export const withholdUrl: Effect.Effect<void> = Effect.map(CommandProcess, ({ env }) => {
  delete env[Flags.variableOf("database")]
})
