/** SPEC §9: many requests taken in at once: one batch, each with its own answer, and nobody left waiting. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import { Coordinator } from "../../../src/services/store/Coordinator.ts"
import { settled, start } from "../../support/Fibers.ts"
import {
  coordinatorOver,
  echoed,
  HeldEngine,
  inflightCount,
  propose,
  requestsOf
} from "../../support/HeldEngine.ts"

const proposeAll = (...texts: ReadonlyArray<string>) =>
  Effect.flatMap(Coordinator, (service) =>
    service.proposeAll(texts.map((text) => ({ session: undefined, content: Buffer.from(text) })))
  ).pipe(
    Effect.map((answers) =>
      answers.map((answer) => (answer instanceof Uint8Array ? String(answer) : answer._tag))
    )
  )

describe("the requests of one `proposeAll`", () => {
  it.effect("are proposed as one batch, and their results are returned together", () => {
    const engine = new HeldEngine()
    return Effect.gen(function* () {
      expect(yield* proposeAll()).toEqual([])
      const all = yield* start(proposeAll("a", "b", "c"))
      const held = yield* engine.proposal(1)
      expect(requestsOf(held)).toEqual(["a", "b", "c"])
      held.appended()
      held.applied(echoed(held))
      expect(yield* Fiber.join(all)).toEqual(["A", "B", "C"])
      expect(yield* inflightCount).toBe(0)
    }).pipe(Effect.provide(coordinatorOver(engine)))
  })

  it.effect("share a batch with other `proposeAll` calls made in the same event loop turn", () => {
    const engine = new HeldEngine()
    return Effect.gen(function* () {
      yield* settled
      const calls = [proposeAll("a"), proposeAll("b", "c"), proposeAll("d")]
      const fibers = yield* Effect.forEach(calls, (call) =>
        Effect.forkChild(call, { startImmediately: true })
      )
      const held = yield* engine.proposal(1)
      expect(requestsOf(held)).toEqual(["a", "b", "c", "d"])
      held.appended()
      held.applied(echoed(held))
      expect(yield* Fiber.joinAll(fibers)).toEqual([["A"], ["B", "C"], ["D"]])
    }).pipe(Effect.provide(coordinatorOver(engine)))
  })

  it.effect(
    "fail with TooManyProposals if they do not fit in the queue, while those that fit succeed",
    () => {
      const engine = new HeldEngine()
      return Effect.gen(function* () {
        yield* start(propose("first"))
        const first = yield* engine.proposal(1)
        const all = yield* start(proposeAll("a", "b", "c"))
        first.appended()
        const held = yield* engine.proposal(2)
        held.applied(echoed(held))
        expect(yield* Fiber.join(all)).toEqual(["A", "B", "TooManyProposals"])
      }).pipe(Effect.provide(coordinatorOver(engine, { settings: { pendingCountMax: 2 } })))
    }
  )

  it.effect("time out individually, and those already applied keep their results", () => {
    const engine = new HeldEngine()
    const settings = { batchCountMax: 1, proposalTimeoutMillis: 1_000 }
    return Effect.gen(function* () {
      const all = yield* start(proposeAll("a", "b"))
      const held = yield* engine.proposal(1)
      held.appended()
      held.applied(echoed(held))
      yield* engine.proposal(2)
      yield* TestClock.adjust(1_000)
      expect(yield* Fiber.join(all)).toEqual(["A", "ProposalTimedOut"])
      expect(yield* inflightCount, "it may still be applied").toBe(1)
    }).pipe(Effect.provide(coordinatorOver(engine, { settings })))
  })

  it.effect("are withdrawn if their caller is interrupted before they join a batch", () => {
    const engine = new HeldEngine()
    return Effect.gen(function* () {
      const all = yield* start(proposeAll("a", "b", "c"))
      const held = yield* engine.proposal(1)
      yield* Fiber.interrupt(all)
      held.appended()
      held.applied(echoed(held))
      yield* settled
      expect(engine.held).toHaveLength(1)
      expect(yield* inflightCount).toBe(0)
    }).pipe(Effect.provide(coordinatorOver(engine, { settings: { batchCountMax: 1 } })))
  })
})
