/** The shape that all procedures share. */
import { describe, expect, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Stream from "effect/Stream"
import * as Procedure from "../../../src/layers/procedures/Procedure.ts"

type Event = Procedure.Step<"first" | "second">

const twoSteps = <E>(log: Array<string>, end: Effect.Effect<number, E>) =>
  Procedure.make((report: Procedure.Report<Event>) =>
    Effect.gen(function* () {
      for (const step of ["first", "second"] as const) {
        yield* report({ _tag: "Step", step })
        log.push(`did ${step}`)
      }
      return yield* end
    }).pipe(Effect.onInterrupt(() => Effect.sync(() => log.push("interrupted"))))
  )

describe("a procedure", () => {
  it.live(
    "runs a step only after the consumer of its progress events has handled the event that announces the step",
    () =>
      Effect.gen(function* () {
        const log: Array<string> = []
        const procedure = twoSteps(log, Effect.succeed(7))
        expect(log).toEqual([])
        const result = yield* Procedure.run(procedure, ({ step }) =>
          Effect.map(Effect.sleep(5), () => void log.push(`saw ${step}`))
        )
        expect(log).toEqual(["saw first", "did first", "saw second", "did second"])
        expect(result).toBe(7)
      })
  )

  it.live(
    "does not run a step if the consumer stops reading at the event that announces the step",
    () =>
      Effect.gen(function* () {
        const log: Array<string> = []
        yield* Stream.runDrain(Stream.take(twoSteps(log, Effect.succeed(7)), 2))
        expect(log).toEqual(["did first", "interrupted"])
      })
  )

  it.live(
    "interrupts its running step when the consumer of its progress events is interrupted",
    () =>
      Effect.gen(function* () {
        const log: Array<string> = []
        const started = yield* Deferred.make<void>()
        const end = Effect.andThen(Deferred.succeed(started, undefined), Effect.never)
        const fiber = yield* Effect.forkChild(Procedure.run(twoSteps(log, end)))
        yield* Deferred.await(started)
        yield* Fiber.interrupt(fiber)
        expect(log).toEqual(["did first", "did second", "interrupted"])
      })
  )

  it.live("that fails delivers all earlier progress events, then the error, and no result", () =>
    Effect.gen(function* () {
      const tags: Array<string> = []
      const failure = yield* twoSteps([], Effect.fail("refused")).pipe(
        Stream.runForEach(({ _tag }) => Effect.sync(() => tags.push(_tag))),
        Effect.flip
      )
      expect([tags, failure]).toEqual([["Step", "Step"], "refused"])
    })
  )
})
