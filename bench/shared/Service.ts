/**
 * Measures `sealog serve --database` on a local PostgreSQL: its rates beside one node on disk, its takeovers,
 * its start with an empty directory, and its memory with and without a directory. Both sides are encrypted.
 * Values have 1 KiB, except in the large store.
 */
import { randomBytes } from "node:crypto"
import { join } from "node:path"
import { chunksOf } from "effect/Array"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import { KvOperation } from "../../src/client.ts"
import * as SealogClient from "../../src/layers/client/SealogClient.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { summaryOf } from "../../test/support/Summary.ts"
import * as Callers from "../cluster/Callers.ts"
import * as Footprint from "../cluster/Footprint.ts"
import { CallsFailed } from "../cluster/Scenario.ts"
import * as Turns from "../cluster/Turns.ts"

export interface Options {
  readonly url: string
  readonly callers: number
  readonly keys: number
  readonly mebibytes: number
  readonly rounds: number
  readonly seconds: number
}

const makePlace = Effect.fnUntraced(function* (url: string) {
  const directory = yield* TemporaryDirectory.make("service-bench")
  const kekFile = join(directory, "kek")
  yield* NodeProcess.mustRun("kek", "generate", "--out", kekFile)
  const common = ["serve", "--listen", "127.0.0.1:0", "--kek-file", kekFile]
  let count = 0
  const empty = (): ReadonlyArray<string> => ["--data-dir", join(directory, String(count++))]
  return {
    /** Returns the flags for a new data directory. */
    empty,
    onDisk: Effect.suspend(() => NodeProcess.start([...common, ...empty(), "--name", "n1"])),
    instance: (log: string, state: ReadonlyArray<string> = empty()) =>
      NodeProcess.start([...common, ...state, "--database", url, "--database-log", log])
  }
})
type Place = Effect.Success<ReturnType<typeof makePlace>>

const storeOf = Effect.fnUntraced(function* (running: NodeProcess.Running) {
  const { address } = yield* NodeProcess.ready(running)
  return Context.get(yield* Layer.build(SealogClient.layer({ endpoints: [address] })), KvStore)
})

const fill = (store: KvStore["Service"], count: number) =>
  Effect.forEach(
    Array.from({ length: count }, (_, at) => Buffer.from(`key-${at}`)),
    (key) => store.put(key, Buffer.alloc(Callers.valueBytes, 0x5a)),
    { concurrency: 256, discard: true }
  )

const secondsOf = <A, E, R>(work: Effect.Effect<A, E, R>): Effect.Effect<number, E, R> =>
  Effect.suspend(() => {
    const startedAt = performance.now()
    return Effect.map(work, () => (performance.now() - startedAt) / 1_000)
  })

const compareRates = Effect.fnUntraced(function* (place: Place, options: Options) {
  const { callers, rounds, seconds } = options
  const stores = [
    yield* storeOf(yield* place.instance("rates")),
    yield* storeOf(yield* place.onDisk)
  ]
  for (const store of stores) yield* fill(store, Callers.keyCount)
  const getting = (store: KvStore["Service"]) => Effect.suspend(() => store.get(Callers.anyKey()))
  for (const [name, callOf] of Object.entries({ puts: Callers.puttingTo, gets: getting })) {
    const turns = stores.map((store) => ({
      name,
      round: Callers.runFor(seconds, { callers, call: callOf(store) })
    }))
    yield* Turns.take(turns, 1)
    const results = yield* Turns.take(turns, rounds)
    const [database, disk] = results.map(
      ({ rounds }) => summaryOf(rounds.map(({ perSecond }) => perSecond)).median
    ) as [number, number]
    const errors = results.flatMap(({ rounds }) => rounds).reduce((sum, one) => sum + one.errors, 0)
    console.log(
      `${name} of ${callers} callers: ${database.toFixed(0)}/s in the database, ${disk.toFixed(0)}/s on disk, ratio ${(database / disk).toFixed(2)}, ${errors} errors`
    )
    if (errors > 0) return yield* new CallsFailed({ errors, firstFailure: name })
  }
}, Effect.scoped)

/** Measures from the holder's signal to the standby's ready line. */
const timeTakeovers = Effect.fnUntraced(function* (place: Place, { rounds }: Options) {
  let holder = yield* place.instance("takeovers")
  yield* Effect.scoped(Effect.flatMap(storeOf(holder), (store) => fill(store, 100)))
  for (const signal of ["SIGTERM", "SIGKILL"] as const) {
    const times: Array<number> = []
    for (let round = 0; round < rounds; round++) {
      const standby = yield* place.instance("takeovers")
      yield* standby.said(/event=StandingBy/)
      holder.kill(signal)
      times.push(yield* secondsOf(standby.firstLine))
      holder = standby
    }
    const all = times.map((seconds) => seconds.toFixed(1)).join(", ")
    console.log(`takeover after ${signal}: ${all} s`)
  }
}, Effect.scoped)

/** Runs `work`, and samples the anonymous memory of a process meanwhile. */
const withPeak = Effect.fnUntraced(function* <A, E>(
  { pid }: NodeProcess.Running,
  work: Effect.Effect<A, E>
) {
  let peakBytes = 0
  const sample = Effect.sync(() => {
    peakBytes = Math.max(peakBytes, Footprint.anonymousBytesOf(pid))
  })
  yield* Effect.forkScoped(Effect.forever(Effect.delay(sample, 100)))
  const result = yield* Effect.tap(work, () => sample)
  return { mebibytes: Math.round(peakBytes / 2 ** 20), result }
}, Effect.scoped)

const timeStart = Effect.fnUntraced(function* (place: Place, keyCount: number) {
  const log = `start${keyCount}`
  const writer = yield* place.instance(log)
  yield* Effect.scoped(Effect.flatMap(storeOf(writer), (store) => fill(store, keyCount)))
  writer.kill("SIGTERM")
  yield* writer.end
  const instance = yield* place.instance(log)
  const { mebibytes, result: seconds } = yield* withPeak(instance, secondsOf(instance.firstLine))
  console.log(
    `start with an empty directory, ${keyCount} keys: ${seconds.toFixed(1)} s, at most ${mebibytes} MiB anonymous`
  )
}, Effect.scoped)

const overwriteCount = 10
const putsPerTransaction = 100

/** Fills a holder that has no directory, and then overwrites every key ten times. */
const measureMemory = Effect.fnUntraced(function* (place: Place, keyCount: number) {
  const holder = yield* place.instance(`memory${keyCount}`, [])
  const store = yield* storeOf(holder)
  const value = Buffer.alloc(Callers.valueBytes, 0x5a)
  const puts = Array.from({ length: keyCount }, (_, at) => KvOperation.put(`key-${at}`, value))
  const writeAll = Effect.forEach(
    chunksOf(puts, putsPerTransaction),
    (onSuccess) => store.txn({ compares: [], onSuccess, onFailure: [] }),
    { concurrency: 4, discard: true }
  )
  const peak = Effect.map(withPeak(holder, writeAll), ({ mebibytes }) => mebibytes)
  const [first, ...later] = yield* Effect.replicateEffect(peak, 1 + overwriteCount)
  console.log(
    `no directory, ${keyCount} keys: at most ${first} MiB anonymous while filling, and ${later.join(", ")} MiB in ${overwriteCount} overwrites of every key`
  )
}, Effect.scoped)

const largeValueBytes = 128 * 1024

/** Writes a large store three times. A standby takes over while the compaction lags behind, and restarts. */
const measureLargeStore = Effect.fnUntraced(function* (place: Place, { mebibytes }: Options) {
  const holder = yield* place.instance("large")
  const store = yield* storeOf(holder)
  const cache = place.empty()
  const standby = yield* place.instance("large", cache)
  yield* standby.said(/event=StandingBy/)
  const value = randomBytes(largeValueBytes)
  const puts = Array.from({ length: (mebibytes * 2 ** 20) / largeValueBytes }, (_, at) =>
    KvOperation.put(`key-${at}`, value)
  )
  const writeAll = Effect.forEach(
    chunksOf(puts, 4),
    (onSuccess) => store.txn({ compares: [], onSuccess, onFailure: [] }),
    { concurrency: 4, discard: true }
  )
  const writing = yield* withPeak(holder, Effect.replicateEffect(writeAll, 3))
  holder.kill("SIGKILL")
  const takeover = yield* withPeak(standby, secondsOf(standby.firstLine))
  console.log(
    `a directory, ${mebibytes} MiB written three times: at most ${writing.mebibytes} MiB anonymous; takeover after SIGKILL: ${takeover.result.toFixed(1)} s, at most ${takeover.mebibytes} MiB`
  )
  standby.kill("SIGTERM")
  yield* standby.end
  const restarted = yield* place.instance("large", cache)
  const restart = yield* withPeak(restarted, secondsOf(restarted.firstLine))
  console.log(
    `restart with its cache: ${restart.result.toFixed(1)} s, at most ${restart.mebibytes} MiB`
  )
}, Effect.scoped)

export const run = Effect.fnUntraced(function* (options: Options) {
  const place = yield* makePlace(options.url)
  yield* compareRates(place, options)
  yield* timeTakeovers(place, options)
  for (const keyCount of [Math.ceil(options.keys / 10), options.keys]) {
    yield* timeStart(place, keyCount)
    yield* measureMemory(place, keyCount)
  }
  yield* measureLargeStore(place, options)
})
