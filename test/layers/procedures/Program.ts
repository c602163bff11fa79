/** Helpers for tests that call a procedure as a program does. */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import { SealogClient } from "../../../src/client.ts"

interface Event {
  readonly _tag: string
  readonly step?: string
}

/** Returns a function that runs an effect with a client of this node. */
export const clientAt = (address: string) =>
  Effect.map(
    Layer.build(SealogClient.layer({ endpoints: [address] })),
    (client) =>
      <A, E>(effect: Effect.Effect<A, E, SealogClient.AllServices>) =>
        Effect.provideContext(effect, client)
  )

/** Names a `Step` by its step, and any other event by its tag. */
export const nameOf = ({ _tag, step }: Event): string => (_tag === "Step" ? `${step}` : _tag)

/** Runs a procedure, and interrupts it at the first event of this name. */
export const stopAt = <A extends Event, E, R>(procedure: Stream.Stream<A, E, R>, name: string) =>
  Stream.runCollect(Stream.takeUntil(procedure, (event) => nameOf(event) === name))
