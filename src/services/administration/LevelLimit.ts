/**
 * The level to which a cluster is founded, restored or raised: the newest that is closed.
 *
 * Tests set `SEALOG_TEST_LEVEL` to an earlier level, or to one that is still open. Do not set it elsewhere: a
 * later commit may not read a directory of an open level. Proof: `test/e2e/OpenLevel.test.ts`.
 */
import * as Context from "effect/Context"
import * as Level from "../../domain/level/Level.ts"

const fromEnvironment = (): number => {
  const level = Number(process.env.SEALOG_TEST_LEVEL)
  return Number.isInteger(level) && level >= Level.first && level <= Level.open
    ? level
    : Level.newest
}

export const LevelLimit: Context.Reference<number> = Context.Reference<number>(
  "sealog/LevelLimit",
  { defaultValue: fromEnvironment }
)
