/**
 * Interrupts the caller of a cutover at each operation of its fibre in turn (SPEC §12).
 *
 * Wherever the interrupt lands, the barrier reopens by itself, users keep writing, and a second call either
 * cuts over or reports that the cutover is done. The operations are enumerated, so none is skipped.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import { describe, expect, it } from "vitest"
import { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"
import { QuiescenceBarrier } from "../../src/services/encryption/QuiescenceBarrier.ts"
import { RaftEngine } from "../../src/services/replication/RaftEngine.ts"
import { memoryNode } from "../support/MemoryNode.ts"
import { cutOver, enableStorage, get, put, ready, status } from "../support/NodeCalls.ts"
import { Sim } from "./Sim.ts"

/** Interrupts one fibre before its n-th operation, while it is suspended there. */
class InterruptingSim extends Sim {
  private victim: Fiber.Fiber<unknown, unknown> | undefined
  private operationsLeft = 0
  private isDue = false

  interruptAt(victim: Fiber.Fiber<unknown, unknown>, operation: number): void {
    this.victim = victim
    this.operationsLeft = operation
  }

  override shouldYield(fiber: Fiber.Fiber<unknown, unknown>): boolean {
    if (fiber !== this.victim) return super.shouldYield(fiber)
    this.operationsLeft -= 1
    if (this.operationsLeft === 0) this.isDue = true
    return this.isDue || super.shouldYield(fiber)
  }

  override scheduleTask(task: () => void): void {
    if (!this.isDue) return super.scheduleTask(task)
    this.isDue = false
    super.scheduleTask(() => {
      this.victim?.interruptUnsafe()
      super.scheduleTask(task)
    })
  }
}

type Ending = "answered" | "interrupted"

const interruptedAt = (sim: InterruptingSim, disk: MemoryDisk, operation: number) =>
  Effect.gen(function* () {
    yield* ready
    yield* enableStorage
    yield* Effect.flatMap(RaftEngine, (engine) => engine.sealingReady)
    disk.logWriteMillis = 2
    const barrier = yield* QuiescenceBarrier
    const before = yield* Effect.forkChild(put("before", "1"))
    // Wait until the write is admitted. Otherwise the closed barrier would correctly reject it.
    while (barrier.state().inflightCount === 0) yield* Effect.yieldNow
    const run = yield* Effect.forkChild(cutOver)
    sim.interruptAt(run, operation)
    const exit = yield* Fiber.await(run)
    yield* Effect.timeout(barrier.opened, 100)
    yield* put("after", "2")
    yield* Fiber.join(before)
    const { phase } = yield* status
    const again = yield* cutOver
    expect(again.wasAlreadyActive).toBe(phase === 2)
    yield* put("sealed", "3")
    expect(yield* get("before")).toBe("1")
    expect(yield* get("after")).toBe("2")
    const ending: Ending = Exit.isSuccess(exit) ? "answered" : "interrupted"
    return { ending, phase }
  }).pipe(Effect.provide(memoryNode({ disk })))

describe("a cutover whose calling fibre is interrupted, at each possible point in turn,", () => {
  // The seed stays fixed, so the same run is interrupted one operation later each time.
  it.each([1, 2, 3, 4])(
    "always reopens the quiescence barrier, and a retry completes the cutover: seed %d",
    (seed) => {
      const phases = { 0: 0, 1: 0, 2: 0 }
      let operation = 1
      for (; ; operation++) {
        const sim = new InterruptingSim(seed)
        const exit = sim.run(interruptedAt(sim, new MemoryDisk(), operation))
        if (Exit.isFailure(exit)) {
          throw new Error(`at operation ${operation}: ${JSON.stringify(exit.cause)}`)
        }
        if (exit.value.ending === "answered") break
        phases[exit.value.phase] += 1
      }
      // Interrupts landed both before and after the marker.
      expect(phases[1]).toBeGreaterThan(20)
      expect(phases[2]).toBeGreaterThan(20)
      expect(operation).toBe(phases[1] + phases[2] + 1)
    }
  )
})
