/**
 * Parses a script's options. A mistyped option prints a one-line error instead of a stack trace.
 *
 * Proof: `test/scripts/ScriptOptions.test.ts`.
 */
import { type ParseArgsConfig, parseArgs } from "node:util"

/** Exits with code 1 if an option is unknown or lacks its value. */
export const parse = <Config extends ParseArgsConfig>(config: Config) => {
  try {
    return parseArgs(config)
  } catch (cause) {
    console.error(cause instanceof Error ? cause.message : String(cause))
    process.exit(1)
  }
}
