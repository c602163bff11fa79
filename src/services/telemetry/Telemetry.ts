/**
 * What a node reports about itself: counters, the depths of its queues, and events for its log.
 *
 * Each node has its own instance, and no decision depends on it. Everything is synchronous and never fails,
 * because the engine's loop calls it. Proof: `test/layers/telemetry/Metrics.test.ts`.
 */
import * as Context from "effect/Context"
import type { Counters } from "../../domain/telemetry/Counters.ts"
import type { NodeEvent } from "../../domain/telemetry/NodeEvent.ts"

/** The current depth of each queue. The part that owns a queue installs its function here. */
export interface Depths {
  /** Inputs waiting for the engine's loop. */
  inboxCount: () => number
  /** User requests that are in no batch yet. */
  pendingCount: () => number
  pendingBytes: () => number
  /** Open client connections. */
  clientConnectionCount: () => number
  /** Bytes reserved for answers to clients. */
  answerBytes: () => number
}

export class Telemetry extends Context.Service<
  Telemetry,
  {
    readonly counters: Counters
    readonly depths: Depths
    /** Writes one line to the log. Use it only for rare or paced events. */
    readonly report: (event: NodeEvent) => void
    /** Returns the last few hundred events as JSON, oldest first. */
    readonly recentEvents: () => ReadonlyArray<string>
  }
>()("sealog/Telemetry") {}
