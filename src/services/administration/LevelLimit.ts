/**
 * The level (version of the data formats) that a cluster gets when it is founded, restored or upgraded. The
 * default is `Level.newest`.
 *
 * Tests choose a lower level with `SEALOG_TEST_LEVEL`. Do not set the variable outside tests.
 * Proof: `test/e2e/LevelLimit.test.ts`.
 */
import * as Context from "effect/Context"
import * as Level from "../../domain/level/Level.ts"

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
