/**
 * A generic whose argument says nothing about errors or services must not take them from its surroundings.
 * There, as in a handler of an `HttpApi`, they are `unknown`. The compiler checks these tests.
 */
import * as Effect from "effect/Effect"
import type * as Stream from "effect/Stream"
import { expectTypeOf, it } from "vitest"
import { type KvValues, runProcedure, type Watch } from "../../src/index.ts"

/** Infers a handler's type as `HttpApiBuilder` does. It never calls the handler. */
const handlerOf = <H extends () => Effect.Effect<unknown, unknown, unknown>>(handler: H) => handler
type Parts<H extends () => Effect.Effect<unknown, unknown, unknown>> = [
  Effect.Error<ReturnType<H>>,
  Effect.Services<ReturnType<H>>
]

declare const view: KvValues.View<number>
declare const procedure: Stream.Stream<{ _tag: "Step" } | { _tag: "Done"; result: 1 }, "failed">
declare const step: Effect.Effect<number, "refused", Watch>

it("modify and upsert need only the services of their change", () => {
  const modify = handlerOf(() => Effect.asVoid(view.modify("a", (count) => count + 1)))
  const upsert = handlerOf(() => Effect.asVoid(view.upsert("a", (count = 0) => count + 1)))
  const effectful = handlerOf(() => view.upsert("a", (count) => count ?? step))
  expectTypeOf<Parts<typeof modify>>().toEqualTypeOf<[KvValues.ModifyFailure, never]>()
  expectTypeOf<Parts<typeof upsert>>().toEqualTypeOf<[KvValues.ModifyFailure, never]>()
  expectTypeOf<Parts<typeof effectful>>().toEqualTypeOf<
    [KvValues.ModifyFailure | "refused", Watch]
  >()
})

it("runProcedure needs only the services of its procedure and its listener", () => {
  const silent = handlerOf(() => Effect.asVoid(runProcedure(procedure)))
  const heard = handlerOf(() => runProcedure(procedure, () => step))
  expectTypeOf<Parts<typeof silent>>().toEqualTypeOf<["failed", never]>()
  expectTypeOf<Parts<typeof heard>>().toEqualTypeOf<["failed" | "refused", Watch]>()
})

it("a program can wrap the methods of a view", () => {
  const wrap = (): KvValues.View<number> => ({
    ...view,
    modify: (key, change, options) => Effect.withSpan(view.modify(key, change, options), "modify")
  })
  expectTypeOf(wrap).returns.toEqualTypeOf<KvValues.View<number>>()
})
