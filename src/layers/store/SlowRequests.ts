/**
 * Reports the time that a slow write spent in each phase. The report is both a rate-limited `RequestSlow`
 * event and a tracing span. It contains only numbers and fixed words, never a key or a value.
 *
 * This module must not run any Effect, even at start-up. The test simulator draws a random number for each
 * step of a fiber, so an extra step would change the runs that its saved seeds reproduce.
 * Proof: `test/layers/store/SlowRequests.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"
import * as References from "effect/References"
import * as Tracer from "effect/Tracer"
import { LogThrottle } from "../../domain/base/telemetry/LogThrottle.ts"
import type { SlowRequest } from "../../domain/base/telemetry/NodeEvent.ts"
import { Timeline } from "../../domain/replication/engine/Timeline.ts"
import type { Telemetry } from "../../services/base/Telemetry.ts"
import * as MonotonicClock from "../base/runtime/MonotonicClock.ts"

/** The fields of a request that are needed to report it as slow. */
export interface Timed {
  readonly startedAt: number
  /** The context with the caller's tracer and tracing span. If it is `undefined`, no span is recorded. */
  readonly context: Context.Context<never> | undefined
  /** Set when the request joins a batch. */
  timeline: Timeline | undefined
  /**
   * Set when the caller stops waiting. The request is then not reported a second time when its batch ends.
   */
  isAbandoned: boolean
}

/** Returns the context of the running fiber, without running an Effect. */
export const currentContext = (): Context.Context<never> =>
  Fiber.getCurrent()?.context ?? Context.empty()

/** Times the requests of one coordinator. Mutable. Uses the clock of the fiber that creates it. */
export class SlowRequests {
  private readonly clock = Context.get(currentContext(), Clock.Clock)
  private readonly pace = new LogThrottle()
  private readonly slowMillis: number
  private readonly report: Telemetry["Service"]["report"]

  constructor(slowMillis: number, report: Telemetry["Service"]["report"]) {
    this.slowMillis = slowMillis
    this.report = report
  }

  /** Returns the timeline that all requests of a new batch share. */
  batched(batch: ReadonlyArray<Timed>): Timeline {
    const timeline = new Timeline()
    for (const request of batch) request.timeline = timeline
    return timeline
  }

  /** Records that the batch is applied, and that its callers are about to get their results. */
  answering(batch: ReadonlyArray<Timed>): void {
    batch[0]!.timeline?.enter("answer", this.nowMillis())
  }

  /** Records that all callers of an applied batch have their results. */
  answered(batch: ReadonlyArray<Timed>): void {
    this.ended(batch, "Applied")
  }

  /** Records that the batch failed, perhaps before it was proposed. `tag` is the tag of the error. */
  failed(batch: ReadonlyArray<Timed>, tag: string): void {
    const timeline = batch[0]!.timeline ?? this.batched(batch)
    timeline.fail()
    this.ended(batch, tag)
  }

  /** Records that the caller has stopped waiting, because it timed out or was interrupted. */
  abandoned(request: Timed): void {
    if (request.timeline?.isAnswered === true) return
    this.ended([request], "Abandoned")
    request.isAbandoned = true
  }

  /** Returns the current time, as the arrival time of a call. */
  nowMillis(): number {
    return MonotonicClock.nowMillisUnsafe(this.clock)
  }

  /**
   * Reports the requests that were slow. `requests` is ordered oldest first, so the loop can stop at the
   * first request that was not slow.
   */
  private ended(requests: ReadonlyArray<Timed>, outcome: string): void {
    const endedAt = this.nowMillis()
    for (const request of requests) {
      const { context, isAbandoned, startedAt } = request
      if (endedAt - startedAt <= this.slowMillis) return
      if (isAbandoned) continue
      const timeline = request.timeline ?? new Timeline()
      const millis = timeline.millisOf({ startedAt, endedAt })
      const figures = { outcome, lastPhase: timeline.phase, ...millis }
      if (context !== undefined) recordSpan(context, figures)
      const unreportedCount = this.pace.toReport(endedAt)
      if (unreportedCount === undefined) continue
      this.report({ _tag: "RequestSlow", ...figures, unreportedCount })
    }
  }
}

/** Records a span that ends now and covers the whole request, if the caller has a tracer. */
function recordSpan(context: Context.Context<never>, figures: SlowRequest): void {
  const tracer = Context.get(context, Tracer.Tracer)
  if (tracer === Tracer.nativeTracer || !Context.get(context, References.TracerEnabled)) return
  const parent = propagated(Context.getOption(context, Tracer.ParentSpan))
  const endTime = Context.get(context, Clock.Clock).currentTimeNanosUnsafe()
  try {
    const span = tracer.span({
      name: "RequestSlow",
      parent,
      annotations: Context.empty(),
      links: [],
      startTime: endTime - BigInt(figures.totalMillis) * 1_000_000n,
      kind: "internal",
      root: Option.isNone(parent),
      sampled: Option.isNone(parent) || parent.value.sampled
    })
    for (const [name, value] of Object.entries(figures)) span.attribute(name, value)
    span.end(endTime, figures.outcome === "Applied" ? Exit.void : Exit.fail(figures.outcome))
  } catch {
    // Ignore the error. This code runs in the engine's loop, so a tracer that throws would halt the node.
  }
}

/**
 * Finds the parent for a new tracing span. As Effect does, it starts at `span` and moves up past every span
 * that has `DisablePropagation`.
 */
const propagated = (span: Option.Option<Tracer.AnySpan>): Option.Option<Tracer.AnySpan> =>
  Option.flatMap(span, (parent) => {
    if (!Context.get(parent.annotations, Tracer.DisablePropagation)) return span
    return parent._tag === "Span" ? propagated(parent.parent) : Option.none()
  })
