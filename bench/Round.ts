/** Runs one round: each caller sends its next put as soon as the last is answered, until the time is up. */
import { performance } from "node:perf_hooks"
import * as Effect from "effect/Effect"
import type { Measured } from "./Node.ts"

export interface Load {
  readonly callers: number
  readonly millis: number
  readonly valueBytes: number
  /** The puts cycle through this many keys, so the state does not grow. */
  readonly keyCount: number
}

export interface RoundResult {
  readonly putsPerSecond: number
  readonly syncsPerPut: number
  /** CPU time of all threads per put, in microseconds. Other load affects it less than wall-clock time. */
  readonly cpuMicrosPerPut: number
  /** The main thread's share of that time, which limits the throughput when there are many callers. */
  readonly mainThreadMicrosPerPut: number
}

const keyBytes = 16

export const run = Effect.fnUntraced(function* (node: Measured, load: Load) {
  const value = Buffer.alloc(load.valueBytes, 0x5a)
  let puts = 0
  const entriesBefore = node.entryCount()
  const cpuBefore = process.cpuUsage()
  const mainThreadBefore = process.threadCpuUsage()
  const startedAt = performance.now()
  const until = startedAt + load.millis
  const caller = Effect.suspend(() => {
    const key = Buffer.alloc(keyBytes)
    key.writeUInt32BE(puts++ % load.keyCount)
    return node.kv.put(key, value)
  }).pipe(Effect.repeat({ while: () => performance.now() < until }))
  yield* Effect.all(
    Array.from({ length: load.callers }, () => caller),
    {
      concurrency: "unbounded",
      discard: true
    }
  )
  const seconds = (performance.now() - startedAt) / 1000
  const cpu = process.cpuUsage(cpuBefore)
  const mainThread = process.threadCpuUsage(mainThreadBefore)
  return {
    putsPerSecond: puts / seconds,
    syncsPerPut: (node.entryCount() - entriesBefore) / puts,
    cpuMicrosPerPut: microsOf(cpu) / puts,
    mainThreadMicrosPerPut: microsOf(mainThread) / puts
  } satisfies RoundResult
})

const microsOf = ({ system, user }: NodeJS.CpuUsage) => system + user
