/** A resource that never closes does not block the release of other resources. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import * as BoundedRelease from "../../../src/layers/node/BoundedRelease.ts"

const stuck = Effect.uninterruptible(Effect.never)

it.live("a layer that hangs while closing is abandoned, and its dependencies still close", () =>
  Effect.gen(function* () {
    const closed: Array<string> = []
    const scope = yield* Scope.make()
    yield* Scope.provide(
      Effect.gen(function* () {
        yield* Effect.addFinalizer(() => Effect.sync(() => closed.push("stores")))
        const sockets = Layer.effectDiscard(Effect.addFinalizer(() => stuck))
        yield* BoundedRelease.build(sockets, 50)
      }),
      scope
    )
    yield* Scope.close(scope, Exit.void)
    expect(closed).toEqual(["stores"])
  })
)
