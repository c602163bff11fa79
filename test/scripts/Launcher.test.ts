/**
 * `dist/main.js` keeps a compile cache that no other account can write. It also handles SIGTERM itself,
 * because the kernel gives process 1 no default action for a signal.
 */
import { spawnSync } from "node:child_process"
import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  statSync,
  symlinkSync,
  writeFileSync
} from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { temporaryDirectory } from "../support/ProcessSealog.ts"

const root = join(import.meta.dirname, "../..")
const asProcessOne = ["--user", "--map-root-user", "--pid", "--fork"]
const signal = 'process.kill(1, "SIGTERM"); await new Promise((end) => setTimeout(end, 20_000))'

/** Installs the launcher in front of `command`. */
const install = Effect.fnUntraced(function* (command: string) {
  const folder = yield* temporaryDirectory
  const [main, code] = [join(folder, "dist/main.js"), join(folder, "dist/command")]
  mkdirSync(code, { recursive: true })
  cpSync(join(root, "package.json"), join(folder, "package.json"))
  cpSync(join(root, "scripts/build/main.js"), main)
  writeFileSync(join(code, "main.js"), command)
  return { folder, main, code, cache: join(code, "cache") }
})

const cases = [
  { when: "while the command loads", command: signal, code: 143 },
  {
    when: "after the command has loaded",
    command: `process.on("SIGTERM", () => process.exit(7)); setTimeout(async () => { ${signal} })`,
    code: 7
  }
]

for (const { code, command, when } of cases)
  it.effect(
    `the sealog command running as PID 1 exits on a SIGTERM that arrives ${when}`,
    (context) =>
      Effect.gen(function* () {
        const canUnshare = spawnSync("unshare", [...asProcessOne, "true"]).status === 0
        context.skip(!canUnshare, "this machine does not allow a namespace of process ids")
        const { main } = yield* install(`if (process.pid === 1) { ${command} }`)
        const line = [...asProcessOne, process.execPath, main]
        expect(spawnSync("unshare", line).status).toBe(code)
      })
  )

const reporter = `
import { getCompileCacheDir } from "node:module"
console.log(JSON.stringify({ isCached: getCompileCacheDir() !== undefined, env: process.env }))`

type Installation = Effect.Success<ReturnType<typeof install>>

/** Starts the installation with an empty environment and the widest umask, as `uid` if it is given. */
function start({ main }: Installation, uid?: number) {
  const account = uid === undefined ? "" : `process.setuid(${uid});`
  const program = `process.umask(0); ${account} import(${JSON.stringify(main)})`
  const options = { encoding: "utf8", env: {} } as const
  const { status, stderr, stdout } = spawnSync(process.execPath, ["-e", program], options)
  expect({ status, stderr }).toEqual({ status: 0, stderr: "" })
  return JSON.parse(stdout) as { readonly isCached: boolean; readonly env: object }
}

const cachedFilesOf = ({ cache }: Installation) => globSync(join(cache, "*/*"))

it.effect("the owner of the code gets a private cache beside it, which no child inherits", () =>
  Effect.map(install(reporter), (installation) => {
    const { env, isCached } = start(installation)
    expect(isCached).toBe(true)
    expect(JSON.stringify(env)).not.toMatch(/cache/i)
    expect(statSync(installation.cache).mode & 0o777).toBe(0o700)
    expect(cachedFilesOf(installation)).toHaveLength(1)
  })
)

it.effect("the command replaces a damaged cache, and runs changed code instead of its cache", () =>
  Effect.map(install(reporter), (installation) => {
    start(installation)
    const [file] = cachedFilesOf(installation)
    writeFileSync(file!, "cut")
    expect(start(installation).isCached).toBe(true)
    expect(statSync(file!).size).toBeGreaterThan(3)
    writeFileSync(join(installation.code, "main.js"), reporter.replace("!==", "==="))
    expect(start(installation).isCached).toBe(false)
  })
)

function makeFolder(path: string, mode: number, uid?: number): void {
  mkdirSync(path)
  chmodSync(path, mode)
  if (uid !== undefined) chownSync(path, uid, uid)
}

const unusableCaches: Record<string, (installation: Installation) => void> = {
  "a folder that its group can write": ({ cache }) => makeFolder(cache, 0o770),
  "a folder that others can enter": ({ cache }) => makeFolder(cache, 0o755),
  "a file": ({ cache }) => writeFileSync(cache, "", { mode: 0o600 }),
  "a link": ({ cache, folder }) => {
    makeFolder(join(folder, "elsewhere"), 0o700)
    symlinkSync(join(folder, "elsewhere"), cache)
  }
}

it.effect.each(Object.keys(unusableCaches))("the command ignores a cache that is %s", (name) =>
  Effect.map(install(reporter), (installation) => {
    unusableCaches[name]!(installation)
    expect(start(installation).isCached).toBe(false)
  })
)

const isRoot = process.geteuid?.() === 0
const [user, otherUser] = [61_000, 61_001]

const withAccounts: Record<string, (installation: Installation) => void> = {
  "root neither creates nor uses a cache in a user's installation": (installation) => {
    chownSync(installation.code, user, user)
    expect(start(installation).isCached).toBe(false)
    expect(existsSync(installation.cache)).toBe(false)
    expect(start(installation, user).isCached).toBe(true)
    expect(start(installation).isCached).toBe(false)
  },
  "the owner runs a read-only installation without a cache": (installation) => {
    chownSync(installation.code, user, user)
    chmodSync(installation.code, 0o555)
    expect(start(installation, user).isCached).toBe(false)
  },
  "no account uses a cache that belongs to an account other than the code's owner": (
    installation
  ) => {
    makeFolder(installation.cache, 0o700, otherUser)
    for (const uid of [0, otherUser]) expect(start(installation, uid).isCached).toBe(false)
  },
  "a user reads root's cache, as in the image, unless others can write it": (installation) => {
    expect(start(installation, user).isCached).toBe(false)
    makeFolder(installation.cache, 0o777)
    expect(start(installation, user).isCached).toBe(false)
    const fill = `process.setuid(${user}); require("node:module").enableCompileCache(process.argv[1])`
    spawnSync(process.execPath, ["-e", fill, installation.cache], { env: {} })
    chmodSync(installation.cache, 0o555)
    expect(start(installation, user).isCached).toBe(true)
  }
}

for (const [title, check] of Object.entries(withAccounts))
  it.effect(title, (context) =>
    Effect.map(install(reporter), (installation) => {
      context.skip(!isRoot, "only root can run a command as another account")
      chmodSync(installation.folder, 0o755)
      check(installation)
    })
  )
