/**
 * Ends the calls of the promise client when its own node halts. A client retries a stopped node until the
 * deadline, but this node never answers again. Proof: `test/layers/node/open/Open.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"

/** Only the client of `open` has this service. */
export class PromiseHalt extends Context.Service<PromiseHalt, Halt>()("sealog/PromiseHalt") {}

/** Mutable. */
export class Halt {
  error: Error | undefined
  private readonly calls = new Set<Fiber.Fiber<unknown, unknown>>()
  private readonly hasEnded = Latch.makeUnsafe(false)

  /** Fails at the halt. */
  readonly failure: Effect.Effect<never, Error> = Effect.flatMap(this.hasEnded.await, () =>
    Effect.fail(this.error!)
  )

  /** The halt interrupts the fiber that runs `call`. A race with `failure` would double a get's cost. */
  guard<A, E>(call: Effect.Effect<A, E>): Effect.Effect<A, E | Error> {
    return Effect.withFiber((fiber): Effect.Effect<A, E | Error> => {
      if (this.error !== undefined) return this.failure
      this.calls.add(fiber)
      fiber.addObserver(() => this.calls.delete(fiber))
      return call
    })
  }

  end(error: Error): void {
    this.error = error
    this.hasEnded.openUnsafe()
    for (const call of this.calls) call.interruptUnsafe()
  }
}
