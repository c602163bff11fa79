/**
 * Runs a command after making sure that the dependencies are installed:
 * `node scripts/with-setup.mjs <command> [arguments…]`.
 *
 * It runs before any dependency exists, so it is plain JavaScript for Node 20 and imports only Node's own
 * modules. The command gets `node_modules/.bin` first on its `PATH`. The `node` in that folder is version 24,
 * pinned like any other package. Set-up prints only to stderr, so stdout belongs to the command.
 */
import { spawn } from "node:child_process"
import { createHash } from "node:crypto"
import {
  existsSync,
  mkdirSync,
  readFileSync,
  rmdirSync,
  statSync,
  utimesSync,
  writeFileSync
} from "node:fs"
import { constants } from "node:os"
import { delimiter, dirname, join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { fileURLToPath } from "node:url"

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const modules = join(root, "node_modules")
const bin = join(modules, ".bin")
/** Identifies the lock file that `node_modules` was installed from. `npm ci` deletes this file too. */
const stampFile = join(modules, ".sealog-setup")
/** The lock is outside `node_modules`, which `npm ci` deletes. It is empty, so git never shows it. */
const lockDirectory = join(root, ".setup-lock")

const nodeMajorMin = 24
const lockTouchMillis = 1_000
/** A holder that has not touched its lock for this long is dead. */
const lockStaleMillis = 15_000
const lockPollMillis = 250
const lockWaitMillisMax = 15 * 60_000

const say = (line) => process.stderr.write(`sealog set-up: ${line}\n`)

/** Ends the process with one sentence for the user. */
const fail = (sentence) => {
  say(sentence)
  process.exit(1)
}

/** In this environment, `node` and every tool resolve to the pinned versions. */
const environment = { ...process.env, PATH: `${bin}${delimiter}${process.env.PATH ?? ""}` }

/**
 * Runs a program to its end and returns its exit code as a shell would: 127 if it does not exist, and
 * 128 + the signal's number if a signal killed it. Forwards SIGINT, SIGTERM and SIGHUP.
 */
const run = (command, commandArguments, options) =>
  new Promise((resolve) => {
    const child = spawn(command, commandArguments, { env: environment, ...options })
    const forward = (signal) => child.kill(signal)
    const signals = ["SIGINT", "SIGTERM", "SIGHUP"]
    for (const signal of signals) process.on(signal, forward)
    const finish = (code) => {
      for (const signal of signals) process.off(signal, forward)
      resolve(code)
    }
    child.once("error", (error) => {
      say(`cannot run ${command}: ${error.message}.`)
      finish(error.code === "ENOENT" ? 127 : 126)
    })
    child.once("exit", (code, signal) => finish(code ?? 128 + constants.signals[signal]))
  })

/** `loglevel` is explicit because `npm run -s` passes "silent" down, which would hide npm's errors. */
const npm = (...npmArguments) =>
  run("npm", [...npmArguments, "--loglevel=error", "--no-audit", "--no-fund"], {
    cwd: root,
    stdio: ["ignore", 2, 2]
  })

const readText = (path) => {
  try {
    return readFileSync(path, "utf8")
  } catch {
    return undefined
  }
}

const lockFileText = readText(join(root, "package-lock.json"))
if (lockFileText === undefined) fail("package-lock.json is missing: is this a complete checkout?")

const platform = `${process.platform}-${process.arch}`
/** Includes the platform, because a checkout shared by two machines has native binaries for only one. */
const fingerprint = `${platform} ${createHash("sha256").update(lockFileText).digest("hex")}\n`

const majorOf = (version) => Number(/^v?(\d+)\./.exec(version)?.[1] ?? 0)
const hostNodeIsNewEnough = majorOf(process.version) >= nodeMajorMin

const isReady = () =>
  readText(stampFile) === fingerprint && (hostNodeIsNewEnough || existsSync(join(bin, "node")))

/**
 * Whether a manual `npm ci` or `npm install` has already installed what package-lock.json lists. npm writes
 * `.package-lock.json` last, so an interrupted installation lacks it. Packages for other platforms are
 * optional and may be absent.
 */
const isInstalled = () => {
  const text = readText(join(modules, ".package-lock.json"))
  const fromAnotherPlatform = readText(stampFile)?.startsWith(`${platform} `) === false
  if (text === undefined || fromAnotherPlatform) return false
  const lockedPackages = JSON.parse(lockFileText).packages
  const installedPackages = JSON.parse(text).packages
  return (
    Object.entries(lockedPackages).every(
      ([path, { integrity, optional }]) =>
        path === "" ||
        (path in installedPackages
          ? installedPackages[path].integrity === integrity
          : optional === true)
    ) && Object.keys(installedPackages).every((path) => path in lockedPackages)
  )
}

/** Checks the `node` that the command will get, which may differ from the `node` running this script. */
const nodeIsNewEnough = async () => {
  const probe = `process.exit(+process.versions.node.split(".")[0] >= ${nodeMajorMin} ? 0 : 1)`
  return (await run("node", ["-e", probe], { stdio: "ignore" })) === 0
}

const install = async () => {
  if (!isInstalled()) {
    say("installing dependencies (npm ci) …")
    const code = await npm("ci", "--include=dev")
    if (code > 128) process.exit(code)
    if (code !== 0) fail(`npm ci failed with exit code ${code}; its output is above.`)
  }
  if (!(await nodeIsNewEnough())) {
    say(`fetching Node ${nodeMajorMin} (npm rebuild node) …`)
    // An installation with `--ignore-scripts` installs the package but not its binary.
    const code = await npm("rebuild", "node", "--ignore-scripts=false")
    if (code > 128) process.exit(code)
    if (!(await nodeIsNewEnough())) {
      fail(`Node ≥ ${nodeMajorMin} is needed and npm could not install it; install it yourself.`)
    }
  }
  writeFileSync(stampFile, fingerprint)
}

/** Returns the result of `action`, or `undefined` if it throws an error with one of the given codes. */
const tolerating = (codes, action) => {
  try {
    return action()
  } catch (error) {
    if (codes.includes(error.code)) return undefined
    return fail(`cannot prepare the checkout: ${error.message}.`)
  }
}

/** Returns `true` if it took the lock, and `undefined` if another process holds it. Removes a stale lock. */
const tryLock = () => {
  tolerating(["ENOENT"], () => {
    if (Date.now() - statSync(lockDirectory).mtimeMs > lockStaleMillis) rmdirSync(lockDirectory)
  })
  return tolerating(["EEXIST"], () => {
    mkdirSync(lockDirectory)
    return true
  })
}

/** Only one process installs at a time. The others wait for the lock and then find everything ready. */
const setUp = async () => {
  const deadline = Date.now() + lockWaitMillisMax
  for (let hasLogged = false; !tryLock(); hasLogged = true) {
    if (!hasLogged) say("waiting for another installation in this checkout …")
    if (Date.now() > deadline) fail("another installation has been running for too long.")
    await sleep(lockPollMillis)
  }
  // The lock may be gone: if this machine slept, another process may have removed the lock as stale.
  const unlock = () => tolerating(["ENOENT"], () => rmdirSync(lockDirectory))
  const touch = () =>
    tolerating(["ENOENT"], () => utimesSync(lockDirectory, new Date(), new Date()))
  process.once("exit", unlock)
  const touchTimer = setInterval(touch, lockTouchMillis)
  if (!isReady()) await install()
  clearInterval(touchTimer)
  process.off("exit", unlock)
  unlock()
}

const [command, ...commandArguments] = process.argv.slice(2)
if (command === undefined) fail("usage: node scripts/with-setup.mjs <command> [arguments…]")
if (!isReady()) await setUp()
process.exit(await run(command, commandArguments, { stdio: "inherit" }))
