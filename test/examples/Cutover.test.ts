/** Runs `examples/cutover` on three members in memory, and swaps layers to provoke its errors. */
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import * as TestConsole from "effect/testing/TestConsole"
import { partsOf, program, write } from "../../examples/cutover/Program.ts"
import { Keystore, type PartReplacements, QuiescenceBarrier } from "../../src/extend.ts"
import { Kv, Member, MemoryCluster, NodeName, NodeStatus } from "../../src/index.ts"
import { kek } from "../support/MemoryNode.ts"

/** Runs a test while the cluster's time advances. */
const inTime = Effect.fnUntraced(function* <A, E, R>(test: Effect.Effect<A, E, R>) {
  const fiber = yield* Effect.forkChild(test)
  while (fiber.pollUnsafe() === undefined) {
    yield* TestClock.adjust("50 millis")
    // Let the members exchange their messages before more time passes.
    yield* Effect.repeat(Effect.yieldNow, { times: 200 })
  }
  return yield* Fiber.join(fiber)
})

/** Opens three members. `swappedAt` returns the layers to swap at one of them. */
const open = Effect.fnUntraced(function* (swappedAt: (name: string) => PartReplacements) {
  const names = ["n1", "n2", "n3"]
  const cluster = new MemoryCluster(names)
  const memberOf = (name: string) =>
    Member.layerKvMemory({
      cluster,
      nodeName: NodeName.make(name),
      beginSealed: false,
      parts: { ...partsOf(kek()), ...swappedAt(name) },
      settings: { drainTimeout: "1 minute", cutoverTimeout: "2 minutes" }
    }).pipe(Layer.provide([kek(), Logger.layer([])]), Layer.build)
  const members = yield* Effect.forEach(names, memberOf, { concurrency: "unbounded" })
  yield* Effect.provide(Kv.getText("before"), members[0]!)
  const withRole = (role: string) =>
    members.find((member) => Context.get(member, NodeStatus).read().role === role)!
  return { leader: withRole("Leader"), follower: withRole("Follower") }
})

it.effect("the cutover example stores all its writes if no layer of its nodes is replaced", () =>
  Effect.gen(function* () {
    const { follower } = yield* open(() => ({}))
    yield* Effect.provide(program, follower)
    expect((yield* TestConsole.logLines).slice(-2)).toEqual([
      "stored after at revision 3",
      "read back a secret"
    ])
  }).pipe(inTime)
)

it.effect.each(["leader", "follower"] as const)(
  "a write at a %s fails with CutoverInFlight and is not stored while the cutover's barrier is still draining",
  (role) =>
    Effect.gen(function* () {
      const [closed, mayDrain] = [yield* Latch.make(), yield* Latch.make()]
      const barrier = Layer.effect(
        QuiescenceBarrier,
        Effect.map(QuiescenceBarrier, (original) => ({
          ...original,
          drained: Effect.all([closed.open, mayDrain.await, original.drained], { discard: true })
        }))
      )
      const members = yield* open(() => ({ barrier }))
      const { leader } = members
      const running = yield* Effect.forkChild(Effect.provide(program, leader))
      yield* closed.await
      yield* Effect.provide(write("late"), members[role])
      yield* mayDrain.open
      yield* Fiber.join(running)
      expect(yield* TestConsole.logLines).toContain(
        "did not store late: a cutover holds writes back"
      )
      expect(yield* Effect.provide(Kv.getText("late"), leader)).toBeUndefined()
    }).pipe(inTime)
)

it.effect(
  "a follower whose keystore loses the raft DEK halts with RaftUnwrapFailed, and the leader keeps serving",
  () =>
    Effect.gen(function* () {
      let hasLostKey = (_name: string) => false
      const keystoreOf = (name: string) =>
        Layer.effect(
          Keystore,
          Effect.map(Keystore, (original) =>
            Keystore.of({
              ...original,
              get: (id) =>
                original.get(id)?.purpose === "raft" && hasLostKey(name)
                  ? undefined
                  : original.get(id)
            })
          )
        )
      const { follower, leader } = yield* open((name) => ({ keystore: keystoreOf(name) }))
      const { read } = Context.get(follower, NodeStatus)
      hasLostKey = (name) => name === read().nodeName && read().phase === 2
      const failure = yield* Effect.flip(Effect.provide(program, follower))
      expect(failure).toMatchObject({ _tag: "RaftUnwrapFailed", reason: "unknownKeyId" })
      expect((yield* TestConsole.logLines).at(-1)).toMatch(/^halted at entry \d+ \(unknownKeyId\)/)
      expect(yield* Effect.provide(Kv.getText("after"), leader)).toBe("a secret")
    }).pipe(inTime)
)
