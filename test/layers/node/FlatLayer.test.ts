import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as FlatLayer from "../../../src/layers/node/FlatLayer.ts"

/** Two parts that are built at the same time, and need the same slow part. */
const diamond = (events: Array<string>) => {
  const part = (name: string) =>
    Layer.effectDiscard(
      Effect.acquireRelease(
        Effect.map(Effect.yieldNow, () => events.push(`+${name}`)),
        () => Effect.sync(() => events.push(`-${name}`))
      )
    )
  const base = part("base")
  return Layer.merge(Layer.provide(part("side"), base), Layer.provide(part("side"), base))
}
const opened = ["+base", "+side", "+side"]
const closed = ["-side", "-side", "-base"]

describe("a flat layer", () => {
  it.effect("builds a part once for each opening, and closes it after its users", () =>
    Effect.gen(function* () {
      const events: Array<string> = []
      const layer = FlatLayer.make(diamond(events))
      const use = Effect.sync(() => events.push("use"))
      yield* Effect.provide(Effect.provide(use, layer), layer)
      assert.deepStrictEqual(events, [...opened, ...opened, "use", ...closed, ...closed])
    })
  )

  it.effect("closes all parts as soon as one fails", () =>
    Effect.gen(function* () {
      const events: Array<string> = []
      const failing = Layer.provide(Layer.effectDiscard(Effect.fail("broken")), diamond(events))
      assert.strictEqual(yield* Effect.flip(Layer.build(FlatLayer.make(failing))), "broken")
      assert.deepStrictEqual(events, [...opened, ...closed])
    })
  )
})
