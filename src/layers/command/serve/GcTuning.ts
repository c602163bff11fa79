/**
 * Tunes V8's garbage collector for a process that runs a Sealog node or a long command, and nothing else.
 *
 * With V8's defaults, a busy leader would run two full collections a second for only 30 MiB of live data.
 * That would lower write throughput by a tenth, and hurt tail latency even more.
 *
 * This module relaxes the two V8 limits that trigger those collections. The first limit lets a small heap
 * grow only a little between collections. To save memory, that limit is relaxed only while the heap is small.
 * The second limit applies to buffers, of which a busy leader allocates 64 MiB in half a second. The module
 * also caps the young generation, which would otherwise hold over 100 MiB of garbage.
 * Proof: `GcTuning.test.ts`.
 */
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from "node:v8"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as Limits from "../../../domain/Limits.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"

/** The heap counts as small while its used size, including garbage, is below this limit. */
const smallBytesMax = 512 * Limits.mebibyte

/**
 * Whether V8 supports the flag that counts buffers as heap memory. Setting that flag on an older V8 would
 * print a warning.
 */
const countsBuffers = Number.parseInt(process.versions.v8, 10) >= 13

/** Where buffers count as live data, a smaller percentage leaves enough room between collections. */
const smallPercent = countsBuffers ? 140 : 300

/** Returns how far the heap may grow, in percent of the live data. 0 leaves the choice to V8. */
export const growthPercentOf = (heapBytes: number): number =>
  heapBytes < smallBytesMax ? smallPercent : 0

/**
 * A half of the young generation doubles only up to this capacity, and so usually ends at 8 MiB. An older V8
 * keeps that generation small by itself.
 */
const doublingBytesMax = countsBuffers ? 6 * Limits.mebibyte : Infinity

/** V8 reads the young generation's maximum only at startup, but this factor at each growth. */
function youngGrowthFactor(): number {
  const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === "new_space")
  return young && young.space_used_size + young.space_available_size > doublingBytesMax ? 1 : 2
}

/** Sets V8's flags for the whole process, and updates them as the heap grows and shrinks. */
export const ofProcess: Effect.Effect<void, never, Scope.Scope> = Effect.gen(function* () {
  if (countsBuffers) setFlagsFromString("--external-memory-accounted-in-global-limit")
  // Make V8 free buffers on the main thread. Freeing them on a background thread would slow down the main
  // thread's allocations. This setting halves the time that encryption takes.
  setFlagsFromString("--no-concurrent-array-buffer-sweeping")
  let currentFlags: string | undefined
  const adjustGrowth = Effect.sync(() => {
    const percent = growthPercentOf(getHeapStatistics().used_heap_size)
    const flags = `--heap-growing-percent=${percent} --semi-space-growth-factor=${youngGrowthFactor()}`
    if (flags === currentFlags) return
    currentFlags = flags
    setFlagsFromString(flags)
  })
  yield* adjustGrowth
  yield* Periodic.every("heap tuning", 1_000, adjustGrowth)
})

/** For a command that streams a file. V8 would let the garbage grow with the length of the run. */
export const keepYoungSmall: Effect.Effect<void> = Effect.sync(() =>
  setFlagsFromString("--semi-space-growth-factor=1")
)
