/**
 * The process of `bench:names`: a sealed node on LMDB, which runs one workload for each line on its stdin.
 *
 * Arguments: the data directory, the cluster's level, the number of keys, the size of a value, and the MiB of
 * the cache of names.
 */

import { randomBytes, randomInt } from "node:crypto"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import type { NodeName } from "../src/domain/Ids.ts"
import { invariant } from "../src/domain/Invariant.ts"
import * as Level from "../src/domain/level/Level.ts"
import * as KekProviderMemory from "../src/layers/encryption/KekProviderMemory.ts"
import { LevelLimit } from "../src/services/administration/LevelLimit.ts"
import { RaftEngine } from "../src/services/engine/RaftEngine.ts"
import { KvStore } from "../src/services/requests/KvStore.ts"
import { StateStore } from "../src/services/storage/StateStore.ts"
import { lmdbNode } from "../test/support/LmdbNode.ts"
import * as AskedProcess from "./AskedProcess.ts"
import * as LongestTurn from "./LongestTurn.ts"

export interface Answer {
  /** The CPU time of the whole process, and of its main thread, for each call. */
  readonly cpuMicros: number
  readonly threadMicros: number
  readonly longestTurnCpuMillis: number
  /** The CPU time from opening the node to its first answer. */
  readonly startMillis: number
  /** The heap and the buffers after a garbage collection. */
  readonly memoryBytes: number
  readonly stateBytes: number
}

export type Workload = keyof ReturnType<typeof workloadsOf>

const [directory = "", level, keys, valueBytes, cacheMebibytes] = process.argv.slice(2)
const keyCount = Number(keys)
const value = randomBytes(Number(valueBytes))
const callerCount = 256
const loadedAtOnce = 100
const tail = "@mail.example.com/profile/settings/notifications"

/** Names have 20 to 60 bytes. A name with a `variant` sorts next to the name without one. */
const nameOf = (at: number, variant = ""): Buffer =>
  Buffer.from(`user/${String(at).padStart(13, "0")}${variant}${tail.slice(0, 2 + (at % 41))}`)

const workloadsOf = (store: KvStore["Service"]) => ({
  load: (batch: number) => {
    const from = batch * loadedAtOnce
    const onSuccess = Array.from({ length: Math.min(loadedAtOnce, keyCount - from) }, (_, at) => ({
      _tag: "Put" as const,
      key: nameOf(from + at),
      value
    }))
    return store.txn({ compares: [], onSuccess, onFailure: [] })
  },
  put: () => store.put(nameOf(randomInt(keyCount)), value),
  create: () => store.put(nameOf(randomInt(keyCount), randomInt(2 ** 30).toString(36)), value),
  get: () => store.get(nameOf(randomInt(keyCount))),
  range: () => {
    const from = nameOf(randomInt(keyCount))
    return store.range({ span: { _tag: "Between", from, until: undefined }, limit: 100 })
  }
})

const microsOf = ({ system, user }: NodeJS.CpuUsage): number => system + user

const serve = Effect.fnUntraced(function* (cpuAtStart: NodeJS.CpuUsage) {
  const workloads = workloadsOf(yield* KvStore)
  const { flush, names, sizeOf } = yield* StateStore
  const engine = yield* RaftEngine
  yield* engine.replayed
  yield* engine.sealingReady
  yield* workloads.get()
  const startMillis = microsOf(process.cpuUsage(cpuAtStart)) / 1000
  yield* flush
  const sealsNames = Number(level) >= Level.sealedNames
  invariant((names() !== undefined) === sealsNames, "the node stores names as its level says")
  const run = async (workload: Workload, count: number): Promise<Answer> => {
    let next = 0
    const caller = Effect.gen(function* () {
      while (next < count) yield* workloads[workload](next++)
    })
    const callers = Array.from({ length: workload === "load" ? 8 : callerCount }, () => caller)
    const calls = Effect.andThen(Effect.all(callers, { concurrency: "unbounded" }), flush)
    const [cpu, threadCpu] = [process.cpuUsage(), process.threadCpuUsage()]
    const { longestTurnCpuMillis } = await LongestTurn.measured(() => Effect.runPromise(calls))
    const cpuMicros = microsOf(process.cpuUsage(cpu)) / count
    const threadMicros = microsOf(process.threadCpuUsage(threadCpu)) / count
    // Buffers are freed in the background, so a second collection is needed before they are counted.
    for (let pass = 0; pass < 2; pass++) globalThis.gc?.()
    const { external, heapUsed } = process.memoryUsage()
    const sizes = { memoryBytes: heapUsed + external, stateBytes: sizeOf().usedBytes }
    return { cpuMicros, threadMicros, longestTurnCpuMillis, startMillis, ...sizes }
  }
  yield* AskedProcess.serve((line) => {
    const [workload, count] = line.split(" ")
    return Effect.promise(() => run(workload as Workload, Number(count)))
  })
})

const nameCacheBytesMax = Number(cacheMebibytes) * 2 ** 20
const nodeName = "bench" as NodeName
const node = lmdbNode({
  directory,
  nodeName,
  beginSealed: true,
  settings: { nameCacheBytesMax }
}).pipe(
  Layer.provide(KekProviderMemory.layer({ bytes: Buffer.alloc(32, 7) })),
  Layer.provide(Layer.succeed(LevelLimit, Number(level))),
  Layer.provideMerge(Logger.layer([]))
)

await Effect.runPromise(Effect.provide(serve(process.cpuUsage()), node))
