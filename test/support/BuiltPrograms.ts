/**
 * The programs that tests start, bundled. The first process to import this module builds the bundles.
 *
 * The command is among them, so that it shares its modules with `NodePreload`, which changes them.
 */
import * as BundleCache from "../../scripts/build/BundleCache.ts"

const folders: ReadonlyArray<string> = [
  "src",
  "scripts",
  "test/fuzz",
  "test/linearizability",
  "test/nemesis",
  "test/power-loss",
  "test/simulation",
  "test/support"
]

const programs = [
  "src/main.ts",
  "scripts/demo.ts",
  "scripts/verify/fuzz.ts",
  "scripts/verify/simulate.ts",
  "test/simulation/campaign/SimulateWorker.ts",
  "scripts/start.ts",
  "test/nemesis/NodePreload.ts",
  "test/fuzz/FuzzProcess.ts",
  "test/support/ProcessEmbedded.ts",
  "test/support/ProcessFullDisk.ts",
  "test/support/ProcessHeldNode.ts",
  "test/support/ProcessLockHolder.ts",
  "test/power-loss/CheckProcess.ts",
  "test/power-loss/RunProcess.ts",
  "test/support/ProcessScrub.ts",
  "test/support/ProcessSealingCopy.ts",
  "test/support/ProcessSnapshotInstall.ts"
] as const

export type Program = (typeof programs)[number]

const directory = await BundleCache.prepare({ programs, folders, variable: "SEALOG_TEST_PROGRAMS" })

export const sourceOf = (program: Program): string => BundleCache.sourceOf(program)

/** Returns the path of the program's bundle, or of its source if the bundle does not exist. */
export const pathOf = (program: Program): string => BundleCache.pathOf(directory, program)
