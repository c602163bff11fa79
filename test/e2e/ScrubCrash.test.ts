/**
 * A process that is killed at any point while it rewrites its files leaves each file intact, either old or
 * new, and with the same content (SPEC §18). strace kills it at its nth system call that changes the disk.
 * The first run counts those calls.
 */
import { spawnSync } from "node:child_process"
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, expect } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"
import { copied } from "../support/CopiedDirectory.ts"
import * as Crashes from "../support/SnapshotCrashes.ts"
import { storesIn } from "../support/SnapshotStores.ts"
import { itTraced } from "../support/StraceProcess.ts"

const program = BuiltPrograms.pathOf("test/support/ProcessScrub.ts")

const calls = ["pwrite64,pwritev", "fdatasync,fsync", "rename", "mkdir", "unlink,rmdir,unlinkat"]

const temporaryDirectory = Effect.acquireRelease(
  Effect.sync(() => mkdtempSync(join(tmpdir(), "sealog-scrubbed-"))),
  (path) => Effect.sync(() => rmSync(path, { recursive: true, force: true }))
)

/** Runs the scrub to its end, or kills it at a thread's `killAt`th use of `call`. */
function run(directory: string, { call, killAt }: { call: string; killAt?: number }) {
  const output = `${directory}.trace`
  const inject = killAt === undefined ? [] : ["-e", `inject=${call}:signal=KILL:when=${killAt}`]
  const options = ["-f", "-qq", "-e", `trace=${call}`, ...inject, "-o", output]
  const { stderr, stdout } = spawnSync(
    "strace",
    [...options, process.execPath, program, directory],
    {
      env: { ...process.env, UV_THREADPOOL_SIZE: "1" },
      encoding: "utf8"
    }
  )
  const trace = readFileSync(output, "utf8")
  return { isDone: stdout === "written anew\n", stderr, trace }
}

/** Returns the highest count of any one call in any one thread, because strace counts each separately. */
const mostCalls = (trace: string): number => {
  const counts = new Map<string, number>()
  for (const [callOfThread] of trace.matchAll(/^\d+ +\w+/gm)) {
    counts.set(callOfThread, (counts.get(callOfThread) ?? 0) + 1)
  }
  return Math.max(0, ...counts.values())
}

const readStores = Effect.gen(function* () {
  const content = yield* Crashes.found
  const { writtenAnew: ofLog } = yield* RaftLogStore
  const { writtenAnew: ofState } = yield* StateStore
  return { content, since: [ofLog(), ofState()] }
})

describe("a process killed during a scrub", () => {
  itTraced(
    "leaves the complete old or new version of each file, and the next start removes the leftovers",
    () =>
      Effect.gen(function* () {
        const root = yield* temporaryDirectory
        const original = join(root, "original")
        const open = <A, E>(
          directory: string,
          body: Effect.Effect<A, E, RaftLogStore | StateStore>
        ) => Effect.provide(body, storesIn(directory))
        yield* open(original, Crashes.prepare({ last: 400, term: 2 }))
        const before = yield* open(original, readStores)
        expect(before.since).toEqual([undefined, undefined])

        const outcomes = new Set<string>()
        for (const call of calls) {
          const whole = join(root, "whole")
          copied(original, whole)
          const { isDone, stderr, trace } = run(whole, { call })
          expect(isDone, stderr).toBe(true)
          rmSync(whole, { recursive: true })
          const callCount = mostCalls(trace)
          const pointCount = Math.min(callCount, 5)
          for (let point = 1; point <= pointCount; point++) {
            const directory = join(root, "killed")
            copied(original, directory)
            const killAt = Math.ceil((point * callCount) / pointCount)
            const { isDone: isWhole } = run(directory, { call, killAt })
            const after = yield* open(directory, readStores)
            const { generation } = after.content
            expect(after.content).toEqual({ ...before.content, generation })
            expect(readdirSync(join(directory, "state"))).toEqual([`${generation}`])
            expect(readdirSync(join(directory, "log")).toSorted()).toEqual(["data.mdb", "lock.mdb"])
            if (!isWhole) outcomes.add(after.since.map((since) => since ?? "old").join(", "))
            rmSync(directory, { recursive: true })
          }
        }
        expect(outcomes).toEqual(new Set(["old, old", "old, 20", "1, 20"]))
      }).pipe(Effect.scoped)
  )
})
