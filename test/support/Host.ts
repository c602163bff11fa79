/**
 * Plays the program around embedded nodes, and counts what they take from it. It hooks into Node and Effect,
 * not into Sealog, so it also counts background tasks that no test knows about.
 */
import { createHook } from "node:async_hooks"
import { randomBytes } from "node:crypto"
import * as Fs from "node:fs"
import { syncBuiltinESMExports } from "node:module"
import { join } from "node:path"
import { vi } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import { LogLines } from "./LogLines.ts"

const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/**
 * The async ids of LMDB's running commits and syncs, which Node does not list among its active resources.
 * lmdb-js names a commit `write`. A sync has the default name of an addon's worker, `generic`.
 */
const lmdbJobs = new Set<number>()

/** A folder for KEK files. Its files can stop answering, as on a network mount. Mutable. */
export class KekMount {
  readonly folder: string
  /** The names of the files that do not answer. */
  readonly stopped = new Set<string>()
  /** The calls that hang. On a real mount, each would keep a thread. */
  readonly hanging: Array<() => void> = []
  callCount = 0

  constructor(folder: string) {
    this.folder = folder
  }

  /** Writes a new KEK, and returns its path. */
  write(name: string): string {
    const path = join(this.folder, name)
    Fs.writeFileSync(path, randomBytes(32), { mode: 0o600 })
    return path
  }

  resume(): void {
    this.stopped.clear()
    for (const resume of this.hanging.splice(0)) resume()
  }

  /** Intercepts the calls that could read a file. Returns a function that undoes this. */
  attach(): () => void {
    const names = ["access", "lstat", "open", "readFile", "realpath", "stat"] as const
    const originals = Object.fromEntries(names.map((name) => [name, Fs.promises[name]]))
    for (const name of names) {
      const call = async (path: unknown, ...rest: ReadonlyArray<unknown>): Promise<unknown> => {
        const [, file] = String(path).split(`${this.folder}/`)
        if (file !== undefined) this.callCount += 1
        if (this.stopped.has(file!)) await new Promise<void>((resume) => this.hanging.push(resume))
        return Reflect.apply(originals[name]!, Fs.promises, [path, ...rest])
      }
      Object.assign(Fs.promises, { [name]: call })
    }
    syncBuiltinESMExports()
    return () => {
      this.resume()
      Object.assign(Fs.promises, originals)
      syncBuiltinESMExports()
    }
  }
}

export type Host = Effect.Success<typeof make>

/** Needs a test clock. Real timers stand still too, until the test calls `passSeconds`. */
export const make = Effect.gen(function* () {
  const root = yield* TemporaryDirectory.make("host")
  const mount = new KekMount(yield* TemporaryDirectory.make("mount"))
  const clock = yield* Clock.Clock
  const lines = new LogLines()
  const counts = { clockTimers: 0, fileCalls: 0 }
  const hook = createHook({
    init: (id, type) => {
      if (/^FSREQ|^FILEHANDLECLOSEREQ/.test(type)) counts.fileCalls += 1
      if (type === "write" || type === "generic") lmdbJobs.add(id)
    },
    destroy: (id) => lmdbJobs.delete(id)
  })
  const sleep: Clock.Clock["sleep"] = (duration) =>
    Effect.suspend(() => {
      counts.clockTimers += 1
      return clock.sleep(duration)
    })
  const detach = mount.attach()
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "setInterval", "clearInterval"] })
  hook.enable()
  yield* Effect.addFinalizer(() =>
    Effect.promise(async () => {
      detach()
      await filesSettled()
      hook.disable()
      vi.useRealTimers()
    })
  )
  return {
    root,
    mount,
    lines,
    layer: Layer.merge(
      Layer.succeed(Clock.Clock, { ...clock, sleep }),
      Logger.layer([lines.logger])
    ),
    /** Returns what the process took while `work` ran. */
    costOf: Effect.fnUntraced(function* (work: Effect.Effect<unknown>) {
      Object.assign(counts, { clockTimers: 0, fileCalls: 0 })
      mount.callCount = 0
      yield* work
      return { ...counts, kekReads: mount.callCount }
    })
  }
})

/**
 * Returns once no file call and no job of LMDB has been running for a few turns of the event loop. The end of
 * a commit sets timers, so the speed of the disk must not decide in which second a commit ends.
 */
async function filesSettled(): Promise<void> {
  for (let idleTurns = 0; idleTurns < 5; idleTurns++) {
    await nextTurn()
    const hasFileCall = process
      .getActiveResourcesInfo()
      .some((type) => /^FSReq|^CloseReq/.test(type))
    if (hasFileCall || lmdbJobs.size > 0) idleTurns = 0
  }
}

/** Fires the real timers of that many seconds. Commits and the files that answer take no time. */
export const passSeconds = (seconds: number): Effect.Effect<void> =>
  Effect.promise(async () => {
    await filesSettled()
    for (let second = 0; second < seconds; second++) {
      vi.advanceTimersByTime(1_000)
      await filesSettled()
    }
  })

/**
 * Advances the test clock, and waits for the disk after each second. In a single jump, hours would pass
 * during one commit, so its proposal would time out and be retried. Real timers stand still.
 */
export const passClockMinutes = Effect.fnUntraced(function* (minutes: number) {
  for (let second = 0; second < 60 * minutes; second++) {
    yield* TestClock.adjust(1_000)
    yield* Effect.promise(filesSettled)
  }
})

/** The real timers that are set, and the descriptors that are open. */
export const held = (): { readonly timers: number; readonly descriptors: number } => ({
  timers: vi.getTimerCount(),
  descriptors: Fs.readdirSync("/dev/fd").length
})
