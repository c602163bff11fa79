/**
 * Tunes V8's garbage collector for a process that runs a Sealog node and nothing else.
 *
 * With V8's defaults, a busy leader would run two full collections a second for only 30 MiB of live data.
 * That would lower write throughput by a tenth, and hurt tail latency even more.
 *
 * This module relaxes the two V8 limits that trigger those collections. The first limit lets a small heap
 * grow only a little between collections. To save memory, that limit is relaxed only while the heap is small.
 * The second limit applies to buffers, of which a busy leader allocates 64 MiB in half a second.
 * Proof: `GcTuning.test.ts`; docs/reference/performance.md has the measurements.
 */
import { getHeapStatistics, setFlagsFromString } from "node:v8"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as Limits from "../../../domain/Limits.ts"
import * as Periodic from "../../runtime/Periodic.ts"

/** The heap counts as small while its used size, including garbage, is below this limit. */
const smallBytesMax = 512 * Limits.mebibyte

/**
 * Whether V8 supports the flag that counts buffers as heap memory. Setting that flag on an older V8 would
 * print a warning.
 */
const countsBuffers = Number.parseInt(process.versions.v8, 10) >= 13

/** Returns how far the heap may grow, in percent of the live data. 0 leaves the choice to V8. */
export const growthPercentOf = (heapBytes: number): number => (heapBytes < smallBytesMax ? 300 : 0)

/** Sets V8's flags for the whole process, and updates them whenever the heap size crosses `smallBytesMax`. */
export const ofProcess: Effect.Effect<void, never, Scope.Scope> = Effect.gen(function* () {
  if (countsBuffers) setFlagsFromString("--external-memory-accounted-in-global-limit")
  // Make V8 free buffers on the main thread. Freeing them on a background thread would slow down the main
  // thread's allocations. This setting halves the time that encryption takes.
  setFlagsFromString("--no-concurrent-array-buffer-sweeping")
  let currentPercent: number | undefined
  const adjustGrowth = Effect.sync(() => {
    const percent = growthPercentOf(getHeapStatistics().used_heap_size)
    if (percent === currentPercent) return
    currentPercent = percent
    setFlagsFromString(`--heap-growing-percent=${percent}`)
  })
  yield* adjustGrowth
  yield* Periodic.every("heap tuning", 1_000, adjustGrowth)
})
