/**
 * Passes the caller's span along with a request, so that the node's span continues the caller's trace.
 *
 * Only the ids and the sampling decision are sent. A caller without a trace runs no additional Effect.
 * Proof: `test/e2e/Traces.test.ts`, `test/layers/base/calls/TraceParent.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as References from "effect/References"
import type * as RpcClient from "effect/rpc/RpcClient"
import * as Tracer from "effect/Tracer"

type Protocol = RpcClient.Protocol["Service"]

/** Returns the running fiber's span. Ignores the spans of Effect's default tracer, which exports nothing. */
export function current(): Tracer.AnySpan | undefined {
  const fiber = Fiber.getCurrent()
  if (fiber === undefined) return undefined
  const span = Context.getOrUndefined(fiber.context, Tracer.ParentSpan)
  if (span === undefined || !fiber.getRef(References.TracerEnabled)) return undefined
  if (Context.get(span.annotations, Tracer.DisablePropagation)) return undefined
  const hasTracer = fiber.getRef(Tracer.Tracer) !== Tracer.nativeTracer
  return hasTracer || span._tag === "ExternalSpan" ? span : undefined
}

/**
 * Sends one request for several callers. A span has only one parent, so the first sampled caller is chosen.
 * The sending fiber's own span is never used: that span belongs to the code that created the client.
 */
export function ofFrame<A, E>(
  spans: ReadonlyArray<Tracer.AnySpan | undefined>,
  request: Effect.Effect<A, E>
): Effect.Effect<A, E> {
  const parent = spans.find((span) => span?.sampled) ?? spans.find((span) => span !== undefined)
  if (parent !== undefined) return Effect.withParentSpan(request, Tracer.externalSpan(parent))
  return current() === undefined ? request : Effect.withTracerEnabled(request, false)
}

/** Adds the caller's span to each request. RPC's own tracing would also show whole answers to the tracer. */
export const propagating = (protocol: Protocol): Protocol => ({
  ...protocol,
  send: (clientId, message, ...rest) => {
    const span = current()
    if (span === undefined || message._tag !== "Request") {
      return protocol.send(clientId, message, ...rest)
    }
    const { sampled, spanId, traceId } = span
    return protocol.send(clientId, { ...message, sampled, spanId, traceId }, ...rest)
  }
})

/** A client can send any text as an id, and a collector rejects a whole batch for one malformed id. */
export const isWellFormed = (span: Tracer.AnySpan): boolean =>
  span._tag === "Span" ||
  (/^([\da-f]{16}){1,2}$/i.test(span.traceId) && /^[\da-f]{16}$/i.test(span.spanId))
