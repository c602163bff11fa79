/**
 * `node bench/integrity-bench.ts puts|check`: measures what row checksums, the scan and `sealog check` cost.
 *
 * `puts` runs one `serve` process for each side. The sides take turns, first before their background scans
 * and then during them. Compare only the ratios within one run. `check` runs three encrypted members.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Cluster from "../scripts/processes/Cluster.ts"
import * as NodeProcess from "../scripts/processes/NodeProcess.ts"
import * as TemporaryDirectory from "../scripts/processes/TemporaryDirectory.ts"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import * as Endpoint from "../src/domain/Endpoint.ts"
import { invariant } from "../src/domain/Invariant.ts"
import * as Level from "../src/domain/level/Level.ts"
import * as RpcClientSocket from "../src/layers/client/RpcClientSocket.ts"
import type { KvStore } from "../src/services/requests/KvStore.ts"
import { summaryOf } from "../test/support/Summary.ts"
import * as Callers from "./cluster/Callers.ts"
import * as ProcessCpu from "./cluster/ProcessCpu.ts"
import * as SealogCluster from "./cluster/SealogCluster.ts"

interface Setup {
  readonly level: number
  readonly plaintext?: boolean
  readonly program?: string
}

const start = Effect.fnUntraced(function* (names: ReadonlyArray<string>, setup: Setup) {
  const { level, plaintext, program } = setup
  const directory = yield* TemporaryDirectory.make("integrity-bench")
  const kekFile = join(directory, "kek")
  yield* NodeProcess.run("kek", "generate", "--out", kekFile)
  const launch = NodeProcess.atLevel(level)
  const cluster = yield* Cluster.start({ directory, names, kekFile, launch, program })
  const endpoint = cluster.endpointOf(yield* cluster.leader)
  const admin = yield* RpcClientSocket.connect(names.map(cluster.endpointOf))
  yield* admin.finishUpgrade
  if (!plaintext) yield* Effect.andThen(admin.enableStorageEnvelope, admin.enableRaftEnvelope)
  const pids = () => [...cluster.nodes.values()].map(({ pid }) => pid)
  return { admin, cluster, endpoint, pids, store: yield* SealogCluster.storeAt(endpoint) }
})

const loadedAtOnce = 100

function load(store: KvStore["Service"], keys: { from: number; until: number }, value: Buffer) {
  const length = Math.ceil((keys.until - keys.from) / loadedAtOnce)
  const starts = Array.from({ length }, (_, at) => keys.from + at * loadedAtOnce)
  const write = (from: number) => {
    const onSuccess = Array.from(
      { length: Math.min(loadedAtOnce, keys.until - from) },
      (_, at) => ({
        _tag: "Put" as const,
        key: Buffer.from(`key-${from + at}`),
        value
      })
    )
    return store.txn({ compares: [], onSuccess, onFailure: [] })
  }
  return Effect.forEach(starts, write, { concurrency: 8, discard: true })
}

const workloads = ["existing keys", "new keys"] as const

interface Turn {
  readonly perSecond: number
  readonly cpuMicros: number
  /** How many of the turn's two ends saw a running scan. */
  readonly scanCount: number
}

const startSide = Effect.fnUntraced(function* (setup: Setup, keyCount: number) {
  const { admin, pids, store } = yield* start(["n1"], setup)
  const value = Buffer.alloc(Callers.valueBytes, 0x5a)
  yield* load(store, { from: 0, until: keyCount }, value)
  let putCount = 0
  const putNew = (key: Uint8Array) => store.put(Buffer.from(`${key}/${putCount++}`), value)
  const scanCount = Effect.map(admin.status, ({ scan }) => (scan === undefined ? 0 : 1))
  const turn = Effect.fnUntraced(function* (workload: (typeof workloads)[number]) {
    const call = Callers.putting(workload === "new keys" ? putNew : store.put, keyCount)
    const before = { scanCount: yield* scanCount, micros: ProcessCpu.microsOf(pids()) }
    const { calls, errors, perSecond } = yield* Callers.runFor(0.7, { callers: 256, call })
    invariant(errors === 0, "every put succeeds")
    const cpuMicros = (ProcessCpu.microsOf(pids()) - before.micros) / calls
    return { perSecond, cpuMicros, scanCount: before.scanCount + (yield* scanCount) } satisfies Turn
  })
  return { name: setup.program === undefined ? `level ${setup.level}` : "other build", turn }
})

/** Prints the medians of one side, and of its ratios to the first side in the same rounds. */
function print(title: string, rounds: ReadonlyArray<ReadonlyArray<Turn>>, at: number): void {
  if (rounds.length === 0) return console.log(`${title}: no round`)
  const [rate, cpu] = (["perSecond", "cpuMicros"] as const).map((field) => {
    const { median } = summaryOf(rounds.map((turns) => turns[at]![field]))
    const ratio = summaryOf(rounds.map((turns) => turns[at]![field] / turns[0]![field])).median
    return `${median.toFixed(0)} (${ratio.toFixed(2)})`
  })
  console.log(`${title}: puts/s ${rate}, CPU µs ${cpu}, ${rounds.length} rounds`)
}

const count = (name: string, initial: number, description: string) =>
  Flag.Int(name).pipe(Flag.withDefault(initial), Flag.withDescription(description))

const puts = Command.make(
  "puts",
  {
    keys: count("keys", 100_000, "Number of keys in each node at the start"),
    seconds: count("seconds", 82, "Length of the run; a node scans 60 seconds after its start"),
    plaintext: Flag.Boolean("plaintext").pipe(
      Flag.withDefault(false),
      Flag.withDescription("Do not encrypt")
    ),
    beside: Flag.File("beside", { mustExist: true }).pipe(
      Flag.atLeast(0),
      Flag.withDescription("The dist/main.js of another build, to which the ratios then refer")
    )
  },
  Effect.fnUntraced(function* ({ beside, keys, plaintext, seconds }) {
    const endsAt = performance.now() + 1_000 * seconds
    const level = Level.rowChecksums - 1
    const setups = [
      ...beside.map((program) => ({ level, program })),
      { level },
      { level: level + 1 }
    ]
    const sides = yield* Effect.forEach(
      setups,
      (setup) => startSide({ ...setup, plaintext }, keys),
      { concurrency: "unbounded" }
    )
    const round = Effect.forEach(workloads, (workload) =>
      Effect.forEach(sides, ({ turn }) => turn(workload))
    )
    // The first round warms up the compiler and the caches.
    yield* round
    const rounds = [yield* round]
    while (performance.now() < endsAt) rounds.push(yield* round)
    for (const [kind, workload] of workloads.entries()) {
      for (const [at, { name }] of sides.entries()) {
        const roundsWith = (scanCount: number) =>
          rounds.map((all) => all[kind]!).filter((turns) => turns[at]!.scanCount === scanCount)
        print(`${workload}, ${name}`, roundsWith(0), at)
        print(`${workload}, ${name}, scanning`, roundsWith(2), at)
      }
    }
  }, Effect.scoped)
)

/** Omits the mapped pages of the state file, which belong to the page cache. 0 after the process ends. */
function ownMebibytesOf(pid: number): number {
  const status = Result.getOrElse(
    Result.try(() => readFileSync(`/proc/${pid}/status`, "utf8")),
    () => ""
  )
  return Math.round(Number(/^RssAnon:\s+(\d+)/m.exec(status)?.[1] ?? 0) / 1_024)
}

const measureCheck = Effect.fnUntraced(function* (
  endpoint: Endpoint.Endpoint,
  pids: Array<number>
) {
  const [startedAt, before] = [performance.now(), pids.map(ownMebibytesOf)]
  const command = yield* NodeProcess.start(["check", "--endpoint", Endpoint.format(endpoint)])
  let peaks = [0, ...before]
  const sample = Effect.sync(() => {
    peaks = [command.pid, ...pids].map((pid, at) => Math.max(peaks[at]!, ownMebibytesOf(pid)))
  })
  yield* Effect.forkScoped(Effect.forever(Effect.andThen(sample, Effect.sleep(100))))
  const { code, stderr, stdout } = yield* command.end
  if (code !== 0) return yield* command.failure(`failed: ${stdout}${stderr}`)
  const seconds = ((performance.now() - startedAt) / 1_000).toFixed(1)
  const members = before.map((mebibytes, at) => `${mebibytes} → ${peaks[at + 1]}`).join(", ")
  return `${seconds} s; peak MiB of the command ${peaks[0]}, of the members ${members}`
}, Effect.scoped)

const check = Command.make(
  "check",
  { keys: count("keys", 1_000_000, "Number of keys at the second check; the first has a tenth") },
  Effect.fnUntraced(function* ({ keys }) {
    const { names } = SealogCluster
    const { cluster, endpoint, pids, store } = yield* start(names, { level: Level.rowChecksums })
    let from = 0
    for (const until of [Math.ceil(keys / 10), keys]) {
      yield* load(store, { from, until }, Buffer.alloc(100, 0x5a))
      from = until
      // A restart frees the memory of the load, and postpones the background scan.
      yield* Effect.forEach(names, cluster.stop, { concurrency: "unbounded" })
      yield* Effect.forEach(names, (name) => cluster.restart(name), { concurrency: "unbounded" })
      yield* cluster.leader
      console.log(`${until} keys of 100 bytes: ${yield* measureCheck(endpoint, pids())}`)
    }
  }, Effect.scoped)
)

ScriptCommand.runMain(Command.make("integrity-bench").pipe(Command.withSubcommands([puts, check])))
