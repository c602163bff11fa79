/** SPEC §9: a write whose entry is still on its way to the followers is not appended again. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import type { SessionId, Term } from "../../../src/domain/Ids.ts"
import { NotLeader } from "../../../src/domain/replication/engine/Errors.ts"
import { Coordinator } from "../../../src/services/store/Coordinator.ts"
import { settled, start } from "../../support/Fibers.ts"
import { coordinatorOver, echoed, HeldEngine, inflightCount } from "../../support/HeldEngine.ts"

const sessionId = "a".repeat(32) as SessionId

const write = (request: string, sequence = 1) =>
  Coordinator.use((service) =>
    service.proposeOnce(Buffer.from(request), { sessionId, sequence })
  ).pipe(Effect.map((result) => Buffer.from(result).toString()))

const timedOut = Effect.fnUntraced(function* <A, E>(call: Fiber.Fiber<A, E>) {
  yield* settled
  yield* TestClock.adjust(10_000)
  expect(yield* Effect.flip(Fiber.join(call))).toMatchObject({ _tag: "ProposalTimedOut" })
})

/** Runs the body after the write `a` was appended, and its caller has given up. */
const afterGivingUp = (
  giveUp: <A, E>(call: Fiber.Fiber<A, E>) => Effect.Effect<unknown, unknown>,
  body: (
    engine: HeldEngine
  ) => Effect.Effect<
    void,
    unknown,
    Effect.Services<typeof inflightCount | ReturnType<typeof write>>
  >
) => {
  const engine = new HeldEngine()
  return Effect.gen(function* () {
    const call = yield* start(write("a"))
    ;(yield* engine.proposal(1)).appended()
    yield* giveUp(call)
    yield* body(engine)
  }).pipe(Effect.provide(coordinatorOver(engine)))
}

describe.each([
  ["has timed out", timedOut],
  ["was interrupted", Fiber.interrupt]
] as const)("the retry of an appended write that %s", (_, giveUp) => {
  it.effect("waits for the first entry, and gets its result", () =>
    afterGivingUp(giveUp, ({ held }) =>
      Effect.gen(function* () {
        yield* timedOut(yield* start(write("a")))
        const retry = yield* start(write("a"))
        yield* settled
        expect(held).toHaveLength(1)
        held[0]!.applied(echoed(held[0]!))
        expect(yield* Fiber.join(retry)).toBe("A")
        expect(yield* inflightCount).toBe(0)
      })
    )
  )

  it.effect("is not confused with the session's next write", () =>
    afterGivingUp(giveUp, (engine) =>
      Effect.asVoid(Effect.andThen(start(write("b", 2)), engine.proposal(2)))
    )
  )

  it.effect("is proposed if the first entry has been applied meanwhile", () =>
    afterGivingUp(giveUp, (engine) =>
      Effect.gen(function* () {
        engine.held[0]!.applied(echoed(engine.held[0]!))
        yield* start(write("a"))
        yield* engine.proposal(2)
      })
    )
  )

  it.effect("is refused by a former leader, and is proposed in a later term", () =>
    afterGivingUp(giveUp, (engine) =>
      Effect.gen(function* () {
        engine.intake = { _tag: "Shut", reason: new NotLeader({ leader: undefined }) }
        expect(yield* Effect.flip(write("a"))).toMatchObject({ _tag: "NotLeader" })
        engine.intake = { _tag: "Open", term: 3 as Term }
        yield* start(write("a"))
        yield* engine.proposal(2)
      })
    )
  )
})
