/**
 * SPEC §7: searches many seeded runs of a client's writes over a network that loses, repeats and delays
 * them. The search must also find the planted bugs.
 */
import { afterEach, describe, expect, it, vi } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Scope from "effect/Scope"
import * as TestClock from "effect/testing/TestClock"
import { NodeStopped, ProposalTimedOut } from "../../../src/domain/replication/engine/Errors.ts"
import * as FailureMeaning from "../../../src/domain/server/api/FailureMeaning.ts"
import { openMax } from "../../../src/layers/client/SessionWindow.ts"
import { WriteCall } from "../../../src/layers/client/WriteCall.ts"
import * as Writes from "../../../src/layers/client/Writes.ts"
import { type Faults, LossyNode } from "../../support/LossyNode.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"
import { wayTo } from "../../support/WayToNode.ts"

const options = { deadlineMillis: 2_000, isPatient: true }
const writeCount = 150

/** Runs the effect while advancing the test clock in steps. */
const withTimePassing = <A, E>(effect: Effect.Effect<A, E>, stepMillis = 25) =>
  Effect.gen(function* () {
    const fiber = yield* Effect.forkChild(effect)
    while (fiber.pollUnsafe() === undefined) yield* TestClock.adjust(stepMillis)
    return yield* Fiber.join(fiber)
  })

/** Returns the violations of one run. A correct client has none. */
const violations = (seed: number, faults: Faults, opensAgain: boolean) =>
  Effect.gen(function* () {
    const node = new LossyNode(seededNumbers(seed), faults)
    node.opensAgain = opensAgain
    const scope = yield* Scope.make()
    const write = yield* Scope.provide(Writes.make(node.way, options), scope)
    const putting = Effect.forEach(
      Array.from({ length: writeCount }, (_, at) => `k${at}`),
      (key) =>
        Effect.result(write({ _tag: "Put", key: Buffer.from(key), value: Buffer.alloc(1) })).pipe(
          Effect.map((result) => ({ key, result }))
        ),
      { concurrency: "unbounded" }
    )
    const outcomes = yield* withTimePassing(putting)
    node.heal()
    yield* withTimePassing(Scope.close(scope, Exit.void))
    node.deliverLate()
    return outcomes.flatMap(({ key, result }) => {
      const count = node.applied.get(key) ?? 0
      if (count > 1) return [`${key} is written ${count} times`]
      if (result._tag === "Success") return count === 1 ? [] : [`${key} is lost`]
      const isOpen = FailureMeaning.of(result.failure).write !== "none"
      return count === 0 || isOpen ? [] : [`${key} is written, and said not to be`]
    })
  })

const searched = (faults: Faults, runs = 40, opensAgain = false) =>
  Effect.map(
    Effect.forEach(
      Array.from({ length: runs }, (_, seed) => seed),
      (seed) =>
        Effect.map(violations(seed, faults, opensAgain), (found) =>
          found.map((f) => `${seed}: ${f}`)
        )
    ),
    (found) => found.flat()
  )

const rough: Faults = { percent: 40, expiryPercent: 0 }
const forgetful: Faults = { percent: 30, expiryPercent: 10 }

afterEach(() => void vi.restoreAllMocks())

describe("the writes of a client", () => {
  it.effect(
    "are applied at most once over a lossy network, and never if the client reports them as not applied",
    () =>
      Effect.gen(function* () {
        expect(yield* searched(rough)).toEqual([])
        expect(yield* searched(forgetful)).toEqual([])
      })
  )

  it.effect("have an unknown outcome if the client closes while they are in flight", () =>
    Effect.gen(function* () {
      const node = new LossyNode(seededNumbers(1), { percent: 0, expiryPercent: 0 })
      const scope = yield* Scope.make()
      const write = yield* Scope.provide(Writes.make(node.way, options), scope)
      const put = write({ _tag: "Put", key: Buffer.from("k"), value: Buffer.alloc(1) })
      const failure = yield* Effect.forkChild(Effect.flip(put))
      while (node.frameSizes.length === 0) yield* TestClock.adjust(0.25)
      yield* withTimePassing(Scope.close(scope, Exit.void), 0.25)
      expect(FailureMeaning.isOutcomeUnknown(yield* Fiber.join(failure))).toBe(true)
    })
  )

  it.effect.each([
    [new NodeStopped({ reason: "a row is damaged" }), "the node has stopped: a row is damaged"],
    [new ProposalTimedOut({ timeoutMillis: 5 }), "no answer within 5 ms"]
  ] as const)(
    "fail as not applied, with the cause in the message, if no session can be opened: %s",
    ([refusal, cause]) =>
      Effect.gen(function* () {
        const way = wayTo({ KvOpenSession: () => Effect.fail(refusal) })
        const write = yield* Writes.make(way, options)
        const put = write({ _tag: "Put", key: Buffer.from("k"), value: Buffer.alloc(1) })
        const { _tag, message } = yield* withTimePassing(Effect.flip(put))
        expect([_tag, message]).toEqual([
          "NotLeader",
          `no session was confirmed (${cause}), so this call was not applied; check the cluster with \`sealog status\``
        ])
      })
  )

  it.effect(
    "are sent in one message if they are concurrent, up to a session's limit on writes in flight",
    () =>
      Effect.gen(function* () {
        const node = new LossyNode(seededNumbers(1), { percent: 0, expiryPercent: 0 })
        const scope = yield* Scope.make()
        const write = yield* Scope.provide(Writes.make(node.way, options), scope)
        const put = (at: number) =>
          write({ _tag: "Put", key: Buffer.from(`k${at}`), value: Buffer.alloc(1) })
        const all = (count: number) =>
          withTimePassing(
            Effect.all(
              Array.from({ length: count }, (_, at) => put(at)),
              { concurrency: count }
            ),
            1
          )
        yield* all(10)
        expect(node.frameSizes).toEqual([10])
        expect(node.sessionCount).toBe(1)
        yield* all(3 * openMax)
        expect(node.frameSizes[1]).toBe(openMax)
        expect(node.sessionCount).toBeGreaterThan(1)
        expect(node.frameSizes.length).toBeLessThan(10)
        yield* withTimePassing(Scope.close(scope, Exit.void))
        expect(node.sessionCount).toBe(0)
      })
  )
})

describe("the randomized test of writes over a lossy network catches a planted bug in which a client", () => {
  it.effect("retries a write with a new sequence number", () =>
    Effect.gen(function* () {
      const { after } = WriteCall.prototype
      vi.spyOn(WriteCall.prototype, "after").mockImplementation(function (
        this: WriteCall<Writes.WriteFailure>,
        failure,
        attempts
      ) {
        const next = after.call(this, failure, attempts)
        if (next !== "again") return next
        this.leave()
        this.session = undefined
        return next
      })
      expect(yield* searched(rough, 5)).not.toEqual([])
    })
  )

  it.effect("reuses the session id after an attempt to open it was lost", () =>
    Effect.gen(function* () {
      expect(yield* searched(rough, 40, true)).not.toEqual([])
    })
  )

  it.effect("assumes that a write was never applied because its session has expired", () =>
    Effect.gen(function* () {
      const { after } = WriteCall.prototype
      vi.spyOn(WriteCall.prototype, "after").mockImplementation(function (
        this: WriteCall<Writes.WriteFailure>,
        failure,
        attempts
      ) {
        const isGone = failure._tag === "SessionUnknown" && this.window !== undefined
        return isGone ? "anew" : after.call(this, failure, attempts)
      })
      expect(yield* searched(forgetful, 20)).not.toEqual([])
    })
  )
})
