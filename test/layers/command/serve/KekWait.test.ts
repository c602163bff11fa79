/** A starting node waits for its key service, but only for a while, and only if waiting can help. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Runtime from "effect/Runtime"
import * as TestClock from "effect/testing/TestClock"
import { KekUnavailable } from "../../../../src/domain/encryption/Errors.ts"
import * as Failure from "../../../../src/layers/command/Failure.ts"
import * as KekWait from "../../../../src/layers/command/serve/KekWait.ts"
import * as LogOutput from "../../../../src/layers/command/serve/LogOutput.ts"
import { KekProvider } from "../../../../src/services/encryption/KekProvider.ts"

const away = new KekUnavailable({ source: "s", reason: "unreachable", isTemporary: true })
const wrongPin = new KekUnavailable({ source: "s", reason: "unreachable" })

/** Loads the KEK until a load fails. The log is never released, as if the node were still starting. */
const run = Effect.fnUntraced(function* (
  failureOf: (attempt: number) => KekUnavailable | undefined
) {
  const lines: Array<string> = []
  const log = LogOutput.make({
    format: "text",
    isLogged: () => true,
    write: (line) => lines.push(line)
  })
  let attempts = 0
  const load = Effect.suspend(() => {
    const failure = failureOf(++attempts)
    return failure === undefined ? Effect.undefined : Effect.fail(failure)
  })
  const fiber = yield* Effect.flatMap(KekProvider, ({ load }) => Effect.andThen(load, load)).pipe(
    Effect.provide([KekWait.layer, log.layer]),
    Effect.provideService(KekProvider, { source: "s", load }),
    Effect.mapError(Failure.ofStart),
    Effect.flip,
    Effect.forkChild
  )
  yield* TestClock.adjust("10 minutes")
  const failure = yield* Fiber.join(fiber)
  expect(Failure.jsonOf(failure).error).toBe("KekUnavailable")
  return { attempts, warnings: lines.length, code: Runtime.getErrorExitCode(failure) }
})

it.effect(
  "a starting node retries loading the KEK until the key service is back, but does not retry later loads",
  () =>
    Effect.map(
      run((attempt) => (attempt === 3 ? undefined : away)),
      (outcome) => expect(outcome).toMatchObject({ attempts: 4, warnings: 2 })
    )
)

it.effect(
  "a starting node exits with 75 if the service that provides its KEK stays unavailable",
  () =>
    Effect.map(
      run(() => away),
      (outcome) => expect(outcome).toEqual({ attempts: 11, warnings: 10, code: 75 })
    )
)

it.effect(
  "a starting node exits with 1, without a retry, if loading the KEK fails permanently, as with a wrong PIN",
  () =>
    Effect.map(
      run(() => wrongPin),
      (outcome) => expect(outcome).toEqual({ attempts: 1, warnings: 0, code: 1 })
    )
)
