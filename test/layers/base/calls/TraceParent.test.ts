/** A request carries the span of one of its own callers, or no span. */

import * as Effect from "effect/Effect"
import * as Tracer from "effect/Tracer"
import { expect, it } from "vitest"
import * as TraceParent from "../../../../src/layers/base/calls/TraceParent.ts"

const spanOf = (spanId: string, sampled = true) =>
  Tracer.externalSpan({ traceId: "1", spanId, sampled })
const currentId = Effect.sync(() => TraceParent.current()?.spanId)

it("a request carries no parent tracing span if the program has not installed a tracer", () => {
  expect(Effect.runSync(Effect.withSpan(currentId, "call"))).toBeUndefined()
})

it("a batch of calls takes its parent tracing span from a caller, preferably a sampled one, never from the code that created the client", () => {
  const parentOf = (...spans: ReadonlyArray<Tracer.AnySpan | undefined>) =>
    Effect.suspend(() => TraceParent.ofFrame(spans, currentId)).pipe(
      Effect.withParentSpan(spanOf("creator")),
      Effect.runSync
    )
  expect(parentOf(undefined, spanOf("a", false), spanOf("b"), spanOf("c"))).toBe("b")
  expect(parentOf(undefined, spanOf("a", false))).toBe("a")
  expect(parentOf(undefined)).toBeUndefined()
})
