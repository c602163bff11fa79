/**
 * The level at which a cluster is founded or restored, and to which it is raised. The default is the newest
 * closed level, whose format is final.
 *
 * Tests set `SEALOG_TEST_LEVEL` to an earlier level or to the open level. Do not set it elsewhere: a later
 * commit may be unable to read a directory of an open level. Proof: `test/e2e/OpenLevel.test.ts`.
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
