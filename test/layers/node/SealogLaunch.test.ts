/** A program under `Sealog.launch` ends when its node halts, and reports why. */
import { describe, expect, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Runtime from "effect/Runtime"
import { KvStore, MemoryDisk, NodeHalted, NodeName, Sealog } from "../../../src/index.ts"
import { kek } from "../../support/MemoryNode.ts"
import { text } from "../../support/NodeCalls.ts"

const nodeOn = (disk: MemoryDisk) =>
  Sealog.layerKvMemory({ disk, nodeName: NodeName.make("n1") }).pipe(
    Layer.provide([kek(), Layer.succeed(References.MinimumLogLevel, "None")])
  )

/** An application that writes a value, signals that it has, and serves until it is released. */
const application = (disk: MemoryDisk) => {
  const life: Array<string> = []
  const serves = Deferred.makeUnsafe<KvStore["Service"]>()
  const service = Layer.effectDiscard(
    Effect.gen(function* () {
      const store = yield* KvStore
      yield* Effect.acquireRelease(
        Effect.sync(() => life.push("serves")),
        () => Effect.sync(() => life.push(`released, disk open: ${disk.isOpen}`))
      )
      yield* store.put(text("a"), text("1"))
      yield* Deferred.succeed(serves, store)
    })
  )
  return { life, serves, layer: Layer.provideMerge(service, nodeOn(disk)) }
}

describe("Sealog.launch", () => {
  it.effect("fails with NodeHalted and exit code 70 when the node halts", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      const { layer, life, serves } = application(disk)
      const running = yield* Effect.forkChild(Effect.flip(Sealog.launch(layer)))
      const store = yield* Deferred.await(serves)
      expect(running.pollUnsafe(), "it goes on while the node does").toBeUndefined()
      disk.nextLogFault = new Error("EIO")
      yield* Effect.flip(store.put(text("b"), text("1")))
      const halted = yield* Fiber.join(running)
      expect(halted).toBeInstanceOf(NodeHalted)
      expect(halted).toMatchObject({ cause: { _tag: "LogWriteFailure" } })
      expect(halted.message).toContain("EIO")
      expect(Runtime.getErrorExitCode(halted)).toBe(70)
      expect(life).toEqual(["serves", "released, disk open: true"])
      expect(disk.isOpen).toBe(false)
    })
  )

  it.effect(
    "closes the application before its node when interrupted, and fails with DataDirectoryLocked if the directory is in use",
    () =>
      Effect.gen(function* () {
        const disk = new MemoryDisk()
        const { layer, life, serves } = application(disk)
        const running = yield* Effect.forkChild(Sealog.launch(layer))
        yield* Deferred.await(serves)
        const refused = yield* Effect.flip(Sealog.launch(nodeOn(disk)))
        expect(refused).toMatchObject({ _tag: "DataDirectoryLocked" })
        yield* Fiber.interrupt(running)
        expect(life).toEqual(["serves", "released, disk open: true"])
        expect(disk.isOpen).toBe(false)
      })
  )

  it.effect(
    "can be replaced by a race with `Sealog.halted`, which returns the program's result, or NodeHalted if the node halts first",
    () =>
      Effect.gen(function* () {
        const disk = new MemoryDisk()
        const work = (isFaulty: boolean) =>
          Effect.gen(function* () {
            const store = yield* KvStore
            if (isFaulty) disk.nextLogFault = new Error("EIO")
            yield* Effect.ignore(store.put(text("a"), text("1")))
            return isFaulty ? yield* Effect.never : "done"
          })
        const run = (isFaulty: boolean) =>
          Effect.raceFirst(work(isFaulty), Sealog.halted).pipe(Effect.provide(nodeOn(disk)))
        expect(yield* run(false)).toBe("done")
        expect(yield* Effect.flip(run(true))).toBeInstanceOf(NodeHalted)
      })
  )

  it("does not compile for an application without a node", () => {
    const quiet = Layer.succeed(References.MinimumLogLevel, "None")
    // @ts-expect-error no Replica in it
    const launched = Sealog.launch(quiet)
    expect(Effect.isEffect(launched)).toBe(true)
  })
})
