/** Creates a `SealogClient` for the given endpoints, as a program would. It closes with its scope. */
import type * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as References from "effect/References"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as RetrySchedule from "../../src/layers/client/RetrySchedule.ts"
import * as SealogClient from "../../src/layers/client/SealogClient.ts"

export const make = (endpoints: ReadonlyArray<Endpoint.Endpoint>, deadline: Duration.Input) =>
  Layer.build(SealogClient.layer({ endpoints: endpoints.map(Endpoint.format), deadline }))

interface Failure {
  readonly _tag: string
  readonly message: string
}

/** Calls `note` for each failure that a client inside `use` retries. It reads them from the debug log. */
export const ridingOut =
  (note: (failure: Failure) => void) =>
  <A, E, R>(use: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> => {
    const logger = Logger.make(({ message }) => {
      const [text, failure] = [message].flat()
      if (text === RetrySchedule.repetitionMessage) note(failure as Failure)
    })
    return use.pipe(
      Effect.provide(Logger.layer([logger])),
      Effect.provideService(References.MinimumLogLevel, "Debug")
    )
  }
