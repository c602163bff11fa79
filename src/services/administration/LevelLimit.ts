/**
 * The target level for founding, restoring or upgrading a cluster. The default is `Level.newest`, the newest
 * level whose formats are final.
 *
 * Tests set `SEALOG_TEST_LEVEL` to an earlier level or to `Level.open`. Do not set the variable outside
 * tests, because later versions might be unable to read data written at `Level.open`.
 * Proof: `test/e2e/OpenLevel.test.ts`.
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
