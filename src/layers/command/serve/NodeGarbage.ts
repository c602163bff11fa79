/**
 * How V8 collects the garbage of a process that is a node and nothing else.
 *
 * It lets a small heap grow by about as much as is made new between two short collections, and counts buffers
 * apart, of which a busy leader fills 64 MiB in half a second. So it would search all of a heap twice a
 * second of which 30 MiB live, which costs every tenth write, and the slowest ones most. A large heap is left
 * to V8: memory counts more there. Proof: `NodeGarbage.test.ts`, and PERFORMANCE for what it gives.
 */
import { getHeapStatistics, setFlagsFromString } from "node:v8"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as Limits from "../../../domain/Limits.ts"

/** A heap of fewer bytes, garbage and all, is a small one. */
const smallBytesMax = 512 * Limits.mebibyte

/** Can V8 be told to count them with the heap? Earlier versions would complain of the flag. */
const countsBuffers = Number.parseInt(process.versions.v8, 10) >= 13

/** By how many percent of what lives the heap may grow; 0: as V8 sees fit. */
export const growthPercentOf = (heapBytes: number): number => (heapBytes < smallBytesMax ? 300 : 0)

/** Sets it now, and again whenever the heap has become small or large. For a process that is all ours. */
export const ofProcess: Effect.Effect<void, never, Scope.Scope> = Effect.gen(function* () {
  if (countsBuffers) setFlagsFromString("--external-memory-accounted-in-global-limit")
  // Freed on another thread, they and those being made would wait for each other: sealing takes half as long.
  setFlagsFromString("--no-concurrent-array-buffer-sweeping")
  let set: number | undefined
  const look = Effect.sync(() => {
    const percent = growthPercentOf(getHeapStatistics().used_heap_size)
    if (percent === set) return
    set = percent
    setFlagsFromString(`--heap-growing-percent=${percent}`)
  })
  yield* look
  yield* Effect.forkScoped(Effect.forever(Effect.andThen(Effect.sleep("1 second"), look)))
})
