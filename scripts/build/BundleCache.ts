/**
 * Bundles programs of the repository for the tests and scripts that start them. The first process to ask
 * for them builds the bundles, in a folder under `node_modules`.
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

export interface Options {
  /** The source files of the programs, relative to the checkout. They share the modules that they import. */
  readonly programs: ReadonlyArray<string>
  /** The digested folders. The programs may import repository files only from these. */
  readonly folders: ReadonlyArray<string>
  /** Child processes inherit the folder through this variable, so that they need not compute the digest. */
  readonly variable: string
}

/** A folder that has not been used for this long is removed. */
const unusedMillisMax = 24 * 60 * 60_000

const builtName = (program: string): string => program.replace(/\.ts$/, "")

export const sourceOf = (program: string): string => join(root, program)

/** Returns the path of the program's bundle, or of its source if the bundle does not exist. */
export const pathOf = (directory: string | undefined, program: string): string => {
  const bundlePath = join(directory ?? "", `${builtName(program)}.js`)
  return directory !== undefined && existsSync(bundlePath) ? bundlePath : sourceOf(program)
}

/** Returns the folder of bundles for the current sources, and builds it if it does not exist. */
export async function prepare(options: Options): Promise<string | undefined> {
  if (process.env.SEALOG_TEST_FROM_SOURCE !== undefined) return undefined
  const inherited = process.env[options.variable]
  if (inherited !== undefined) return inherited
  const directory = join(cache, digest(options))
  if (!existsSync(directory)) await build(options, directory)
  utimesSync(directory, new Date(), new Date())
  process.env[options.variable] = directory
  return directory
}

function digest({ folders, programs }: Options): string {
  const hash = createHash("sha256").update(`${process.version} ${programs.join()}`)
  const patterns = folders.map((folder) => `${folder}/**/*.ts`)
  const sources = globSync(patterns, { cwd: root, exclude: ["**/node_modules"] })
  for (const path of ["package-lock.json", ...sources.toSorted()]) {
    const text = readFileSync(join(root, path))
    hash.update(`\n${path} ${text.length}\n`).update(text)
  }
  return hash.digest("hex").slice(0, 32)
}

/** The folder appears atomically, by a rename, because other processes may be building it too. */
async function build({ folders, programs }: Options, directory: string): Promise<void> {
  // Import by a computed URL, so that the bundled programs do not include the bundler.
  const address = new URL("./Bundle.ts", import.meta.url).href
  const Bundle = (await import(address)) as typeof import("./Bundle.ts")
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
    if (outside.length > 0) throw new Error(`${outside.join()} is in none of ${folders.join()}`)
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
