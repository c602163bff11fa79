/** SPEC §24: no two runners generate ids with the same machine number, and a dead runner is removed. */
import { expect, it } from "@effect/vitest"
import { Runner } from "effect/cluster/Runner"
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import * as MachineNumbers from "../../../../src/layers/library/effect-cluster/MachineNumbers.ts"
import { text } from "../../../support/NodeCalls.ts"
import * as RunnerStores from "../../../support/RunnerStores.ts"

const { runnerAt } = RunnerStores
const [a, b, c] = [runnerAt("a"), runnerAt("b"), runnerAt("c")]

const setUp = Effect.gen(function* () {
  const { join, leases, store } = yield* RunnerStores.make(3_000)
  const [first, second] = [yield* join, yield* join]
  /** Only runner b of the second process refreshes, until `count` leases remain. */
  const expireUntil = Effect.fnUntraced(function* (count: number) {
    while ((yield* leases.list).length > count) {
      yield* TestClock.adjust(500)
      yield* second.refresh(b.address, [])
    }
  })
  /** A record as release cb64c79 writes it. */
  const putReleased = (runner: Runner, machineId: number) =>
    store.put(
      text(`cluster/runner/${runner.address.host}:1`),
      text(JSON.stringify({ runner: Runner.encodeSync(runner), isHealthy: true, machineId }))
    )
  return { expireUntil, first, join, leases, putReleased, second, store }
})

it("a freed machine id is assigned to a runner again only after the other free ids, however long it was in use", () => {
  for (const heldFor of [0, 1_023, 1_500]) {
    let history: ReadonlyArray<number> = []
    const draw = (...taken: ReadonlyArray<number>) => {
      const next = MachineNumbers.next(history, new Set(taken))!
      history = next.history
      return next.machineId
    }
    const held = draw()
    expect(Array.from({ length: heldFor }, () => draw(held))).not.toContain(held)
    const later = Array.from({ length: 1_024 }, () => draw())
    expect(new Set(later).size).toBe(1_024)
    // The last other number was freed at the same time.
    expect(later.indexOf(held)).toBe(heldFor === 0 ? 1_023 : 1_022)
    expect(history).toHaveLength(1_024)
    expect(MachineNumbers.next(history, new Set(later))).toBeUndefined()
  }
})

it.effect(
  "a runner that registers does not get the machine id of a runner that unregistered, expired or restarted",
  () =>
    Effect.gen(function* () {
      const { expireUntil, first, join, second } = yield* setUp
      const numbers = [yield* first.register(a, true)]
      expect(yield* first.register(a, true)).toBe(numbers[0])
      yield* first.unregister(a.address)
      numbers.push(yield* second.register(b, true), yield* first.register(a, true))
      yield* expireUntil(1)
      numbers.push(yield* second.register(c, true), yield* first.register(a, true))
      numbers.push(yield* (yield* join).register(a, true))
      expect(new Set(numbers).size).toBe(6)
    })
)

it.effect("runners that register concurrently get different machine ids", () =>
  Effect.gen(function* () {
    const { join } = yield* setUp
    const numbers = yield* Effect.forEach(
      [..."abcdefgh"],
      (host) => Effect.flatMap(join, (storage) => storage.register(runnerAt(host), true)),
      { concurrency: "unbounded" }
    )
    expect(new Set(numbers).size).toBe(8)
  })
)

it.effect(
  "a runner whose `register` call lost its answer does not see itself in the list of runners until it registers again",
  () =>
    Effect.gen(function* () {
      const { first, second, store } = yield* setUp
      const old = yield* first.register(a, true)
      yield* first.unregister(a.address)
      first.connection.route = (call, kind) =>
        kind === "write" ? Effect.andThen(call, Effect.interrupt) : call
      yield* Effect.exit(first.register(a, true))
      first.connection.route = RunnerStores.direct
      expect([yield* first.hosts, yield* second.hosts]).toEqual([[], ["a"]])
      const number = yield* first.register(a, true)
      expect(number).not.toBe(old)
      expect(yield* store.get(text(`cluster/machine/${number}`))).toBeDefined()
      expect(yield* first.hosts).toEqual(["a"])
    })
)

it.effect.each([true, false])(
  "a runner's registration expires with its lease, even after another runner has set its `isHealthy` to %s",
  (isHealthy) =>
    Effect.gen(function* () {
      const { expireUntil, first, second, store } = yield* setUp
      yield* second.register(b, true)
      const number = yield* first.register(a, true)
      yield* second.setRunnerHealth(a.address, isHealthy)
      yield* first.releaseAll(a.address)
      expect(yield* second.hosts).toEqual(["a", "b"])
      yield* expireUntil(1)
      expect(yield* second.hosts).toEqual(["b"])
      expect(yield* store.get(text("cluster/runner/a:1"))).toBeUndefined()
      expect(yield* store.get(text(`cluster/machine/${number}`))).toBeUndefined()
    })
)

it.effect(
  "a runner can register again, and gets a new machine id, after an operator has revoked its lease",
  () =>
    Effect.gen(function* () {
      const { first, leases } = yield* setUp
      const old = yield* first.register(a, true)
      for (const { leaseId } of yield* leases.list) yield* leases.revoke(leaseId)
      expect(yield* first.register(a, true)).not.toBe(old)
      expect(yield* first.hosts).toEqual(["a"])
    })
)

it.effect(
  "a runner of an earlier release that takes over another runner's address stays listed, and no new runner gets its machine id",
  () =>
    Effect.gen(function* () {
      const { expireUntil, first, putReleased, second, store } = yield* setUp
      const number = yield* first.register(a, true)
      yield* putReleased(a, number)
      yield* expireUntil(0)
      yield* store.delete(text("cluster/machine-history"))
      expect(yield* second.register(b, true)).not.toBe(number)
      expect(yield* second.hosts).toEqual(["a", "b"])
    })
)

it.effect(
  "a runner that registers replaces the permanent registration that an earlier release left for its address with a registration that expires",
  () =>
    Effect.gen(function* () {
      const { expireUntil, first, putReleased, second, store } = yield* setUp
      yield* putReleased(a, 0)
      yield* store.put(text("cluster/machine/0"), text("a:1"))
      expect(yield* first.register(a, true)).not.toBe(0)
      expect(yield* store.get(text("cluster/machine/0"))).toBeUndefined()
      yield* expireUntil(0)
      expect(yield* second.hosts).toEqual([])
    })
)
