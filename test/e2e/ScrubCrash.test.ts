/**
 * A process that is killed at any point while it rewrites its files leaves each file intact, either old or
 * new, and with the same content (SPEC §18). strace kills it at its nth system call that changes the disk.
 * The first run counts those calls. If the copy seals, every value survives, and the next run ends the job.
 */
import { spawnSync } from "node:child_process"
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, expect } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { Scanner } from "../../scripts/processes/Scanner.ts"
import { Kv, NodeName, NodeProcedures, runProcedure, Sealog } from "../../src/index.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import { stopAt } from "../layers/procedures/Program.ts"
import { withClient } from "../layers/procedures/UpgradedCluster.ts"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"
import { copied } from "../support/CopiedDirectory.ts"
import { kek } from "../support/MemoryNode.ts"
import { enableStorage } from "../support/NodeCalls.ts"
import * as Crashes from "../support/SnapshotCrashes.ts"
import { storesIn } from "../support/SnapshotStores.ts"
import { itTraced } from "../support/StraceProcess.ts"

const calls = ["pwrite64,pwritev", "fdatasync,fsync", "rename", "mkdir", "unlink,rmdir,unlinkat"]

const temporaryDirectory = Effect.acquireRelease(
  Effect.sync(() => mkdtempSync(join(tmpdir(), "sealog-scrubbed-"))),
  (path) => Effect.sync(() => rmSync(path, { recursive: true, force: true }))
)

interface Kill {
  readonly call: string
  /** The use of `call` by one thread at which the program is killed. Without it, the program ends. */
  readonly killAt?: number
}

function run(program: BuiltPrograms.Program, directory: string, { call, killAt }: Kill) {
  const output = `${directory}.trace`
  const inject = killAt === undefined ? [] : ["-e", `inject=${call}:signal=KILL:when=${killAt}`]
  const options = ["-f", "-qq", "-e", `trace=${call}`, ...inject, "-o", output]
  const { signal, stderr, stdout } = spawnSync(
    "strace",
    [...options, process.execPath, BuiltPrograms.pathOf(program), directory],
    {
      env: { ...process.env, UV_THREADPOOL_SIZE: "1" },
      encoding: "utf8"
    }
  )
  const isDone = stdout.endsWith("written anew\n")
  expect(isDone || signal === "SIGKILL", `${stdout}${stderr}`).toBe(true)
  return { isDone, trace: readFileSync(output, "utf8") }
}

/** Yields copies of `original` in which the program was killed, at some uses of each call. */
function* killedCopies(program: BuiltPrograms.Program, original: string, pointCountMax: number) {
  const directory = `${original}-killed`
  for (const call of calls) {
    copied(original, directory)
    const callCount = mostCalls(run(program, directory, { call }).trace)
    rmSync(directory, { recursive: true })
    const pointCount = Math.min(callCount, pointCountMax)
    for (let point = 1; point <= pointCount; point++) {
      copied(original, directory)
      const killAt = Math.ceil((point * callCount) / pointCount)
      const { isDone } = run(program, directory, { call, killAt })
      yield { directory, isDone, moment: `${call} ${killAt} of ${callCount}` }
      rmSync(directory, { recursive: true })
    }
  }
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
        for (const { directory, isDone } of killedCopies(
          "test/support/ProcessScrub.ts",
          original,
          5
        )) {
          const after = yield* open(directory, readStores)
          const { generation } = after.content
          expect(after.content).toEqual({ ...before.content, generation })
          expect(readdirSync(join(directory, "state"))).toEqual([`${generation}`])
          expect(readdirSync(join(directory, "log")).toSorted()).toEqual(["data.mdb", "lock.mdb"])
          if (!isDone) outcomes.add(after.since.map((since) => since ?? "old").join(", "))
        }
        expect(outcomes).toEqual(new Set(["old, old", "old, 20", "1, 20"]))
      }).pipe(Effect.scoped)
  )
})

/** The values of each stage fill several commits of the copy. */
const pairsOf = (stage: string) =>
  Array.from({ length: 400 }, (_, at) => [
    `secret-name/${stage}/${1_000 + at}`,
    `secret-value ${stage} ${at}, `.repeat(at)
  ])
const stages = ["1 plaintext", "2 old key", "3 new key"]
const write = (stage: string) =>
  Effect.forEach(pairsOf(stage), ([name, value]) => Kv.put(name!, value!), { concurrency: 100 })

/** Without `beginSealed`, the start would resume the encryption by itself. */
const onNode = (directory: string) =>
  Effect.provide(
    Layer.provide(
      Sealog.layerKv({ directory, nodeName: NodeName.make("n1"), beginSealed: false }),
      [kek(), Logger.layer([])]
    )
  )

/** Returns how many values are plaintext, and how many each key seals. */
const valueCounts = withClient(({ call }) =>
  Effect.map(call("ClusterAudit"), ({ members }) => {
    const { clearCount, sealed } = members[0]!.audit!.values
    return {
      0: clearCount,
      ...Object.fromEntries(sealed.map(({ count, keyId }) => [keyId, count]))
    }
  })
)
const readAll = Effect.forEach(stages.flatMap(pairsOf), ([name]) =>
  Effect.map(Kv.getText(name!), (value) => [name, value])
)

describe("a node killed during a copy that seals", () => {
  itTraced(
    "keeps every value, and a second run leaves no plaintext and no row under the old key",
    () =>
      Effect.gen(function* () {
        const original = join(yield* temporaryDirectory, "original")
        const { keyId, replacedKeyId } = yield* Effect.gen(function* () {
          yield* Effect.all([write(stages[0]!), enableStorage, write(stages[1]!)])
          const rotation = yield* runProcedure(NodeProcedures.rotateDek({ purpose: "storage" }))
          yield* Effect.all([
            write(stages[2]!),
            stopAt(NodeProcedures.encryptEverything(), "scrub")
          ])
          return rotation
        }).pipe(onNode(original))
        const counts = {
          old: { 0: 400, [replacedKeyId]: 400, [keyId]: 400 },
          new: { 0: 0, [keyId]: 1_200 }
        }
        const scanner = new Scanner(["secret-name", "secret-value"])
        const outcomes = new Set<string>()
        const copies = killedCopies("test/support/ProcessSealingCopy.ts", original, 8)
        for (const { directory, isDone, moment } of copies) {
          const generationCount = readdirSync(join(directory, "state")).length
          const hasPlaintext = scanner.searchDirectory(directory).length > 0
          yield* Effect.gen(function* () {
            const found = yield* valueCounts
            const state = found[0] === 0 ? "new" : "old"
            expect(found, moment).toEqual(counts[state])
            expect(yield* readAll, moment).toEqual(stages.flatMap(pairsOf))
            const stage =
              generationCount > 1 ? "both files" : hasPlaintext ? "plaintext" : "no plaintext"
            if (!isDone) outcomes.add(`${state} state, ${stage}`)
            const { isClean } = yield* runProcedure(NodeProcedures.encryptEverything())
            expect([isClean, yield* valueCounts], moment).toEqual([true, counts.new])
            expect(yield* readAll, moment).toEqual(stages.flatMap(pairsOf))
          }).pipe(onNode(directory))
          expect(scanner.searchDirectory(directory), moment).toEqual([])
        }
        expect([...outcomes]).toEqual(
          expect.arrayContaining([
            "old state, plaintext",
            "old state, both files",
            "new state, both files",
            "new state, no plaintext"
          ])
        )
      }).pipe(Effect.scoped)
  )
})
