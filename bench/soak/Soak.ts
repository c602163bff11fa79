/**
 * `npm run -s bench -- client --soak-minutes 60`: runs three encrypted nodes under a paced mix of all calls,
 * to find what keeps growing. Sixty samples go to stderr, and the last of each quarter goes to stdout.
 */
import { readdirSync, readFileSync, rmSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as Cluster from "../../scripts/processes/Cluster.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import * as Limits from "../../src/domain/Limits.ts"
import * as Footprint from "../cluster/Footprint.ts"
import * as ProcessCpu from "../cluster/ProcessCpu.ts"
import { names } from "../cluster/SealogCluster.ts"
import * as Mix from "./Mix.ts"

const sampleCount = 60
/** Forced collections are rare, because they lower the resident memory. */
const samplesPerCollection = 5
const probe = new URL("heap-probe.mjs", import.meta.url).href

interface Subject {
  readonly name: string
  readonly pid: number
  /** The most anonymous memory in this quarter. */
  peakBytes: number
}

interface Counts {
  readonly kind: string
  done: number
  failed: number
}

const mebibytes = (sizes: Record<string, number>): ReadonlyArray<string> =>
  Object.entries(sizes).map(([name, bytes]) => `${name} ${(bytes / Limits.mebibyte).toFixed(1)}`)

const liveMemoryOf = Effect.fnUntraced(function* (pid: number, directory: string) {
  const path = join(directory, String(pid))
  rmSync(path, { force: true })
  process.kill(pid, "SIGUSR2")
  const read = Effect.try((): NodeJS.MemoryUsage => JSON.parse(readFileSync(path, "utf8")))
  const { arrayBuffers, heapUsed } = yield* Cluster.until("heap size", read)
  return mebibytes({ heap: heapUsed, buffers: arrayBuffers })
})

function footprintOf({ name, peakBytes, pid }: Subject, directory: string): ReadonlyArray<string> {
  const disk = names.includes(name) ? Footprint.of(join(directory, name), pid) : undefined
  return [
    `CPU ${(ProcessCpu.microsOf([pid]) / 1e6).toFixed(0)} s`,
    `descriptors ${readdirSync(`/proc/${pid}/fd`).length}`,
    ...mebibytes({
      resident: Footprint.residentBytesOf(pid),
      anonymous: Footprint.anonymousBytesOf(pid),
      peak: peakBytes,
      ...(disk && { log: disk.logBytes, state: disk.stateBytes })
    })
  ]
}

/** Repeats each call in the background. Returns the counts, which keep changing. */
const drive = (mix: Mix.Mix): Effect.Effect<ReadonlyArray<Counts>, never, Scope.Scope> =>
  Effect.forEach(Object.entries(mix), ([kind, [pauseMillis, call, firstMillis = 0]]) => {
    const counts: Counts = { kind, done: 0, failed: 0 }
    return Effect.scoped(call).pipe(
      Effect.match({
        onSuccess: () => counts.done++,
        onFailure: ({ message }) => console.error(`${kind}, failure ${++counts.failed}: ${message}`)
      }),
      Effect.andThen(Effect.sleep(pauseMillis)),
      Effect.forever,
      Effect.delay(firstMillis),
      Effect.forkScoped,
      Effect.as(counts)
    )
  })

const start = Effect.fnUntraced(function* (directory: string, sampleMillis: number) {
  process.env.SOAK_DIRECTORY = directory
  yield* Effect.promise(() => import(probe))
  const launch = { environment: { NODE_OPTIONS: `--import=${probe}` } }
  const kekFile = join(directory, "kek")
  yield* NodeProcess.mustRun("kek", "generate", "--out", kekFile)
  const cluster = yield* Cluster.start({ directory, names, kekFile, launch })
  const access = join(directory, "soak.access")
  const at = ["--endpoint", join(cluster.directoryOf(yield* cluster.leader), "SOCKET")]
  yield* NodeProcess.mustRun("access", "add", "soak", "--role", "admin", "--out", access, ...at)
  const http = ["http", "--access", access, "--listen", "127.0.0.1:0", "--json"]
  const gateway = yield* NodeProcess.start(http, launch)
  const counts = yield* drive({
    ...(yield* Mix.ofClients(access)),
    ...Mix.ofGateway(JSON.parse(yield* gateway.firstLine)),
    ...Mix.ofCommands(access, directory, sampleMillis)
  })
  const processes = { ...Object.fromEntries(cluster.nodes), gateway, client: process }
  const subjects = Object.entries(processes).map(
    ([name, { pid }]): Subject => ({ name, pid, peakBytes: 0 })
  )
  return { counts, subjects }
})

export const run: (minutes: number) => Effect.Effect<void, Error> = Effect.fnUntraced(function* (
  minutes: number
) {
  const directory = yield* TemporaryDirectory.make("soak")
  const sampleMillis = (minutes * 60_000) / sampleCount
  const { counts, subjects } = yield* start(directory, sampleMillis)
  console.error(
    `Sizes are in MiB. Processes: ${subjects.map(({ name, pid }) => `${name} ${pid}`).join(", ")}`
  )
  const startedAt = performance.now()
  for (let sample = 1; sample <= sampleCount; sample += 1) {
    while (performance.now() < startedAt + sample * sampleMillis) {
      yield* Effect.sleep(500)
      for (const subject of subjects) {
        subject.peakBytes = Math.max(subject.peakBytes, Footprint.anonymousBytesOf(subject.pid))
      }
    }
    const quarter = (4 * sample) / sampleCount
    for (const subject of subjects) {
      const footprint = footprintOf(subject, directory)
      const live =
        sample % samplesPerCollection === 0 ? yield* liveMemoryOf(subject.pid, directory) : []
      const line = `${subject.name}: ${[...footprint, ...live].join(", ")}`
      console.error(`sample ${sample}, ${line}`)
      if (!Number.isInteger(quarter)) continue
      console.log(`quarter ${quarter}, ${line}`)
      subject.peakBytes = Footprint.anonymousBytesOf(subject.pid)
    }
  }
  for (const { done, failed, kind } of counts)
    console.log(`${kind}: ${done} rounds, ${failed} failed`)
}, Effect.scoped)
