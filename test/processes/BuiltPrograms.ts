/**
 * The programs of this repository as tests and scripts start them: bundled, in a folder of `node_modules`,
 * which whoever imports this module first has built.
 *
 * What must never happen: a bundle of other sources than those that are there. The folder is named by a
 * digest of them all, and a module from elsewhere fails the build. `SEALOG_TEST_FROM_SOURCE=1` runs the
 * sources themselves: for a debugger, or after a change in `node_modules`.
 */
import { createHash } from "node:crypto"
import {
  chmodSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync
} from "node:fs"
import { join } from "node:path"

const root = join(import.meta.dirname, "../..")
const cache = join(root, "node_modules/.cache/sealog-programs")

/** What the programs may be made of. */
const folders = [
  ...["src", "scripts", "test/demo", "test/fuzz", "test/linearizability", "test/nemesis"],
  ...["test/power-loss", "test/processes", "test/simulation", "test/start", "test/support"]
]

const programs = [
  "src/main.ts",
  "scripts/demo.ts",
  "scripts/fuzz.ts",
  "scripts/simulate.ts",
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
  "test/support/ProcessSnapshotInstall.ts"
] as const

export type Program = (typeof programs)[number]

/** Inherited by programs that start others, so that they need not look. */
const variable = "SEALOG_TEST_PROGRAMS"

/** A folder that nobody has asked for in so long is removed. */
const unusedMillisMax = 24 * 60 * 60_000

const builtName = (program: string): string => program.replace(/\.ts$/, "")

export const sourceOf = (program: Program): string => join(root, program)

/** What to run; the source if there is no bundle, or none any more. */
export const pathOf = (program: Program): string => {
  const built = join(directory ?? "", `${builtName(program)}.js`)
  return directory !== undefined && existsSync(built) ? built : sourceOf(program)
}

/** Built if there is none of these sources. */
async function prepared(): Promise<string | undefined> {
  if (process.env.SEALOG_TEST_FROM_SOURCE !== undefined) return undefined
  const inherited = process.env[variable]
  if (inherited !== undefined) return inherited
  const directory = join(cache, digest())
  if (!existsSync(directory)) await build(directory)
  utimesSync(directory, new Date(), new Date())
  process.env[variable] = directory
  return directory
}

function digest(): string {
  const hash = createHash("sha256").update(process.version)
  const patterns = folders.map((folder) => `${folder}/**/*.ts`)
  for (const path of ["package-lock.json", ...globSync(patterns, { cwd: root }).toSorted()]) {
    const text = readFileSync(join(root, path))
    hash.update(`\n${path} ${text.length}\n`).update(text)
  }
  return hash.digest("hex").slice(0, 32)
}

/** Appears at once and whole: others may be building the same. */
async function build(directory: string): Promise<void> {
  // By its address: programs that are bundled are not to have the bundler in them.
  const address = new URL("../../scripts/build/Bundle.ts", import.meta.url).href
  const Bundle = (await import(address)) as typeof import("../../scripts/build/Bundle.ts")
  mkdirSync(cache, { recursive: true })
  const beside = mkdtempSync(join(cache, "new-"))
  try {
    const modules = await Bundle.write({
      programs: Object.fromEntries(programs.map((name) => [builtName(name), sourceOf(name)])),
      directory: beside,
      isInPlace: true
    })
    const isKnown = (path: string) =>
      !path.startsWith(root) ||
      [...folders, "node_modules"].some((folder) => path.startsWith(join(root, folder, "/")))
    const outside = modules.filter((path) => !isKnown(path))
    if (outside.length > 0) throw new Error(`${outside.join()} is in no folder of BuiltPrograms`)
    writeFileSync(join(beside, "package.json"), JSON.stringify({ type: "module" }))
    // Some processes run as another user.
    chmodSync(beside, 0o755)
    removeUnused(statSync(beside).mtimeMs)
    renameSync(beside, directory)
  } catch (cause) {
    rmSync(beside, { recursive: true, force: true })
    if (!existsSync(directory)) throw cause
  }
}

function removeUnused(nowMillis: number): void {
  for (const name of readdirSync(cache)) {
    const path = join(cache, name)
    const age = nowMillis - (statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0)
    if (age > unusedMillisMax) rmSync(path, { recursive: true, force: true })
  }
}

const directory = await prepared()
