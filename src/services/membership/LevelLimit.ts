/**
 * The level (version of the data formats) that a cluster gets when it is founded, or by `upgrade finish`. The
 * default is `Level.newest`.
 *
 * Tests choose a lower level with `SEALOG_TEST_LEVEL`. Do not set the variable outside tests.
 * Proof: `test/e2e/LevelLimit.test.ts`.
 */

import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Level from "../../domain/membership/level/Level.ts"

const fromEnvironment = (): number => {
  const level = Number(process.env.SEALOG_TEST_LEVEL)
  return Number.isInteger(level) && level >= Level.first && level <= Level.newest
    ? level
    : Level.newest
}

export const LevelLimit: Context.Reference<number> = Context.Reference<number>(
  "sealog/LevelLimit",
  { defaultValue: fromEnvironment }
)

/** The level to which an older store raises itself, and that a restore gives to older data. */
export const automaticLevel: Effect.Effect<number> = Effect.map(LevelLimit, (limit) =>
  Math.min(limit, Level.automatic)
)

/** The level that the current request for a raise asks for. */
export const LevelWanted: Context.Reference<number> = Context.Reference<number>(
  "sealog/LevelWanted",
  { defaultValue: () => Level.automatic }
)
