/**
 * `npm run -s bench -- encrypt`: measures `sealog encryption enable` on three processes, while
 * a client writes.
 *
 * Each run founds a plaintext cluster, and fills it. The client puts 1 KiB. The benchmark fails if a write
 * fails, if the audit is not clean, or if a term ends other than by the scrub's transfer.
 */
import { join } from "node:path"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Cluster from "../scripts/processes/Cluster.ts"
import * as NodeProcess from "../scripts/processes/NodeProcess.ts"
import * as TemporaryDirectory from "../scripts/processes/TemporaryDirectory.ts"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import * as Endpoint from "../src/domain/Endpoint.ts"
import * as Limits from "../src/domain/Limits.ts"
import type { KvStore } from "../src/services/store/KvStore.ts"
import * as AskedProcess from "./AskedProcess.ts"
import * as Distance from "./cluster/Distance.ts"
import * as Footprint from "./cluster/Footprint.ts"
import * as FullHistory from "./cluster/FullHistory.ts"
import { names, storeAt } from "./cluster/SealogCluster.ts"
import { Latencies } from "./Latencies.ts"

const value = Buffer.alloc(1024, 0x5a)
/** The limits of one transaction that fills the store. */
const lot = { keysMax: 100, bytesMax: 512 * Limits.kibibyte }
const sampleMillis = 50
const roundMillis = 3_000
/** Members that are further apart need a longer election timeout. */
const roundTripMillisMax = 200

const recurringKey = (count: number): string => `other/${count % 1_000}`
/** Sorts after every other key, so the copy of the state must overtake the writer. */
const lastKey = (count: number): string => `z/${String(count).padStart(9, "0")}`

/** Each caller begins a put at most once in `periodMillis`. */
const writers = {
  none: { callerCount: 0, periodMillis: 0, keyOf: recurringKey },
  slow: { callerCount: 1, periodMillis: 100, keyOf: recurringKey },
  // So many callers keep their rate even if a put takes several long round trips.
  light: { callerCount: 32, periodMillis: 320, keyOf: recurringKey },
  saturating: { callerCount: 64, periodMillis: 0, keyOf: recurringKey },
  bulk: { callerCount: 256, periodMillis: 0, keyOf: lastKey }
}
type Writer = keyof typeof writers

interface Run {
  readonly keyCount: number
  readonly valueBytes: number
  readonly writer: Writer
  readonly program: string | undefined
  readonly isChecked: boolean
  readonly historyMebibytes: number | undefined
  /** Between the members. 0 means loopback, without a relay. */
  readonly roundTripMillis: number
}

const peakText = (bytes: number): string => `peak ${Math.round(bytes / Limits.mebibyte)} MiB`

/** Prints one line for each step. Mutable. */
class Steps {
  puts = new Latencies()
  /** The puts of all steps of the encryption. */
  job: Latencies | undefined
  /** The highest peak of those steps. */
  jobPeakBytes = 0
  private name: string | undefined
  private peakBytes = 0

  /** Ends the current step, unless it has this name. */
  enter(name: string | undefined): void {
    if (name === this.name) return
    if (this.name !== undefined) {
      const seconds = this.puts.seconds().toFixed(1).padStart(6)
      const peak = peakText(this.peakBytes)
      console.log(`  ${this.name.padEnd(8)}${seconds} s, ${peak}; puts: ${this.puts.summary()}`)
    }
    this.name = name
    this.puts = new Latencies()
    this.peakBytes = 0
  }

  sample(pids: ReadonlyArray<number>): void {
    this.peakBytes = Math.max(this.peakBytes, ...pids.map(Footprint.anonymousBytesOf))
    if (this.job !== undefined) this.jobPeakBytes = Math.max(this.jobPeakBytes, this.peakBytes)
  }
}

function fill(store: KvStore["Service"], { keyCount, valueBytes }: Run) {
  const stored = Buffer.alloc(valueBytes, 0x5a)
  const loadedAtOnce = Math.min(lot.keysMax, Math.floor(lot.bytesMax / valueBytes))
  return Effect.forEach(
    Array.from({ length: Math.ceil(keyCount / loadedAtOnce) }, (_, at) => at * loadedAtOnce),
    (from) => {
      const onSuccess = Array.from(
        { length: Math.min(loadedAtOnce, keyCount - from) },
        (_, at) => ({
          _tag: "Put" as const,
          key: Buffer.from(`user/${String(from + at).padStart(9, "0")}`),
          value: stored
        })
      )
      return store.txn({ compares: [], onSuccess, onFailure: [] })
    },
    { concurrency: 8, discard: true }
  )
}

/** Ends only if a put fails. */
function write(store: KvStore["Service"], writer: Writer, steps: Steps) {
  const { callerCount, keyOf, periodMillis } = writers[writer]
  let count = 0
  const put = Effect.gen(function* () {
    const startMillis = performance.now()
    yield* store.put(Buffer.from(keyOf(count++)), value)
    const millis = performance.now() - startMillis
    steps.puts.add(millis)
    steps.job?.add(millis)
    if (millis < periodMillis) yield* Effect.sleep(periodMillis - millis)
  })
  const callers = Array.from({ length: callerCount }, (_, at) =>
    Effect.delay(Effect.forever(put), (at * periodMillis) / callerCount)
  )
  return Effect.andThen(Effect.all(callers, { concurrency: "unbounded" }), Effect.never)
}

const stepIn = (stderr: string): string =>
  [...stderr.matchAll(/^\[[456]\/6\] (\w+)/gm)].at(-1)?.[1] ??
  (stderr.includes("[1/6]") ? "cutover" : "room")

const run = Effect.fnUntraced(function* (options: Run) {
  const { historyMebibytes, isChecked, keyCount, program, roundTripMillis, valueBytes, writer } =
    options
  const history = historyMebibytes === undefined ? "none" : `${historyMebibytes} MiB`
  console.log(
    `${program ?? "this build"}, ${keyCount} keys of ${valueBytes} bytes, writer: ${writer}, history: ${history}, round trip: ${roundTripMillis} ms`
  )
  const directory = yield* TemporaryDirectory.make("encrypt-bench")
  const kekFile = join(directory, "kek")
  yield* NodeProcess.mustRun("kek", "generate", "--out", kekFile)
  const places = yield* Distance.places(names, roundTripMillis)
  const launch = NodeProcess.inPlaintext
  const cluster = yield* Cluster.start({ directory, names, kekFile, launch, program, places })
  const endpoint = cluster.endpointOf(yield* cluster.leader)
  const store = yield* storeAt(endpoint)
  const steps = new Steps()
  const pids = [...cluster.nodes.values()].map(({ pid }) => pid)
  const sample = Effect.sync(() => steps.sample(pids))
  yield* Effect.forkScoped(Effect.forever(Effect.delay(sample, sampleMillis)))
  const sealog = Effect.fnUntraced(function* (words: ReadonlyArray<string>, stepOf = stepIn) {
    const flags = ["--endpoint", Endpoint.format(endpoint)]
    const child = yield* NodeProcess.start([...words, ...flags], { program })
    while (child.ended() === undefined) {
      steps.enter(stepOf(child.stderr()))
      yield* Effect.sleep(sampleMillis)
    }
    steps.enter(undefined)
    const { code, stderr, stdout } = yield* child.end
    if (code !== 0) return yield* child.failure(`${stderr}${stdout}`)
  })
  /** The number of terms that did not begin with a transfer of the leadership. */
  const elections = Effect.map(Cluster.statusAt(endpoint), ({ term }) => {
    const logs = [...cluster.nodes.values()].map((node) => node.stderr()).join("\n")
    return term - (logs.match(/event=LeadershipLost.*isRequested=true/g)?.length ?? 0)
  })
  steps.enter("fill")
  yield* fill(store, options)
  if (historyMebibytes !== undefined) {
    steps.enter("history")
    yield* FullHistory.fill(endpoint, historyMebibytes)
  }
  steps.enter(undefined)
  const encrypt = Effect.gen(function* () {
    for (const name of writer === "none" ? [] : [undefined, "before"]) {
      steps.enter(name)
      yield* Effect.sleep(roundMillis)
    }
    const electionsBefore = yield* elections
    steps.job = new Latencies()
    yield* sealog(["encryption", "enable", "--yes"])
    const seconds = steps.job.seconds()
    const perKey =
      writer === "bulk" ? "keys were added" : `${Math.round((1e6 * seconds) / keyCount)} µs a key`
    const peak = peakText(steps.jobPeakBytes)
    console.log(
      `  enable took ${seconds.toFixed(1)} s, ${perKey}, ${peak}; puts: ${steps.job.summary()}`
    )
    const electionCount = (yield* elections) - electionsBefore
    console.log(`  the audit is clean; terms that ended without a transfer: ${electionCount}`)
    if (electionCount > 0 && program === undefined)
      return yield* Effect.die("a leader lost its term")
    if (writer !== "none") {
      steps.enter("after")
      yield* Effect.sleep(roundMillis)
      steps.enter(undefined)
    }
    if (isChecked) yield* sealog(["check"], () => "check")
  })
  yield* Effect.raceFirst(encrypt, write(store, writer, steps))
}, Effect.scoped)

const runBare = Effect.fnUntraced(function* ({
  keyCount,
  valueBytes
}: Pick<Run, "keyCount" | "valueBytes">) {
  const directory = yield* TemporaryDirectory.make("encrypt-bench")
  const program = join(import.meta.dirname, "bare-encrypt.ts")
  const children = yield* Effect.forEach(names, (name) =>
    AskedProcess.start(program, join(directory, name), String(valueBytes))
  )
  const askAll = (line: number | string) =>
    Effect.forEach(children, ({ ask }) => ask(line), { concurrency: "unbounded" })
  yield* askAll(keyCount)
  const clock = new Latencies()
  yield* askAll("encrypt")
  console.log(`three bare programs, ${keyCount} keys: ${clock.seconds().toFixed(1)} s`)
}, Effect.scoped)

/** The runs without `--keys` and `--writer`. */
const usualRuns: ReadonlyArray<Pick<Run, "keyCount" | "writer">> = [
  { keyCount: 200_000, writer: "none" },
  { keyCount: 200_000, writer: "light" },
  { keyCount: 1_000_000, writer: "light" }
]

const command = Command.make(
  "bench encrypt",
  {
    keys: Flag.Int("keys").pipe(
      Flag.atLeast(0),
      Flag.withDescription(
        "May be repeated. Without --keys and --writer: 200000 idle and light, and 1000000 light"
      )
    ),
    valueBytes: Flag.Int("value-bytes").pipe(
      Flag.filter(
        (bytes) => bytes >= 1 && bytes <= lot.bytesMax,
        () => `a size from 1 to ${lot.bytesMax}`
      ),
      Flag.withDefault(value.length),
      Flag.withDescription("The size of each stored value. Default: 1024")
    ),
    writer: Flag.Literals("writer", ["none", "slow", "light", "saturating", "bulk"]).pipe(
      Flag.atLeast(0),
      Flag.withDescription(
        "May be repeated. slow: 10 puts a second; light: 100; saturating: 64 callers; bulk: 256 callers who add keys that sort last"
      )
    ),
    roundTripMillis: Flag.Int("round-trip").pipe(
      Flag.filter(
        (millis) => millis >= 0 && millis <= roundTripMillisMax,
        () => `a time from 0 to ${roundTripMillisMax}`
      ),
      Flag.withDefault(0),
      Flag.withDescription("The milliseconds of a round trip between the members. Default: 0")
    ),
    beside: Flag.String("beside").pipe(
      Flag.optional,
      Flag.withDescription("The dist/main.js of another build, which repeats each run")
    ),
    historyMebibytes: FullHistory.flag(
      "First fill a history of this many MiB. Default: no history"
    ),
    isChecked: Flag.Boolean("check").pipe(
      Flag.withDefault(false),
      Flag.withDescription("Measure `sealog check` afterwards")
    )
  },
  Effect.fnUntraced(function* ({ beside, keys, valueBytes, writer: chosen, ...others }) {
    const given = (keys.length > 0 ? keys : [200_000]).flatMap((keyCount) =>
      (chosen.length > 0 ? chosen : ["slow" as const]).map((writer) => ({ keyCount, writer }))
    )
    for (const one of keys.length + chosen.length > 0 ? given : usualRuns) {
      for (const program of [undefined, ...Option.toArray(beside)]) {
        yield* run({ ...one, ...others, program, valueBytes })
      }
      if (one.writer === "none") yield* runBare({ ...one, valueBytes })
    }
  })
)

ScriptCommand.runMain(command)
