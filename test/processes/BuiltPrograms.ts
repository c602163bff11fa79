/**
 * Bundles the repository's programs for the tests and scripts that start them. The first process to import
 * this module builds the bundles, in a folder under `node_modules`.
 *
 * A bundle always matches the current sources: the folder is named after a digest of all of them, and a
 * module from outside the digested folders fails the build. `SEALOG_TEST_FROM_SOURCE=1` runs the sources
 * directly. Use it with a debugger, or after a change in `node_modules`.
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

/** The digested folders. The programs may import repository files only from these. */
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

/** Child processes inherit the folder through this variable, so that they need not compute the digest. */
const variable = "SEALOG_TEST_PROGRAMS"

/** A folder that has not been used for this long is removed. */
const unusedMillisMax = 24 * 60 * 60_000

const builtName = (program: string): string => program.replace(/\.ts$/, "")

export const sourceOf = (program: Program): string => join(root, program)

/** Returns the path of the program's bundle, or of its source if the bundle does not exist. */
export const pathOf = (program: Program): string => {
  const bundlePath = join(directory ?? "", `${builtName(program)}.js`)
  return directory !== undefined && existsSync(bundlePath) ? bundlePath : sourceOf(program)
}

/** Returns the folder of bundles for the current sources, and builds it if it does not exist. */
async function prepare(): Promise<string | undefined> {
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

/** The folder appears atomically, by a rename, because other processes may be building it too. */
async function build(directory: string): Promise<void> {
  // Import by a computed URL, so that the bundled programs do not include the bundler.
  const address = new URL("../../scripts/build/Bundle.ts", import.meta.url).href
  const Bundle = (await import(address)) as typeof import("../../scripts/build/Bundle.ts")
  mkdirSync(cache, { recursive: true })
  const staging = mkdtempSync(join(cache, "new-"))
  try {
    const modules = await Bundle.write({
      programs: Object.fromEntries(programs.map((name) => [builtName(name), sourceOf(name)])),
      directory: staging,
      isInPlace: true
    })
    const isKnown = (path: string) =>
      !path.startsWith(root) ||
      [...folders, "node_modules"].some((folder) => path.startsWith(join(root, folder, "/")))
    const outside = modules.filter((path) => !isKnown(path))
    if (outside.length > 0) throw new Error(`${outside.join()} is in no folder of BuiltPrograms`)
    writeFileSync(join(staging, "package.json"), JSON.stringify({ type: "module" }))
    // Some processes run as another user.
    chmodSync(staging, 0o755)
    removeUnused(statSync(staging).mtimeMs)
    renameSync(staging, directory)
  } catch (cause) {
    rmSync(staging, { recursive: true, force: true })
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

const directory = await prepare()
