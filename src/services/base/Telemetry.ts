/**
 * Collects a node's diagnostics: counters, queue lengths, and the events that the node logs.
 *
 * Each node has its own instance. No decision of the node depends on telemetry. All methods are synchronous
 * and never fail, because the engine's loop calls them. Proof: `test/layers/base/telemetry/Metrics.test.ts`.
 */
import * as Context from "effect/Context"
import type { Counters } from "../../domain/base/telemetry/Counters.ts"
import type { NodeEvent } from "../../domain/base/telemetry/NodeEvent.ts"

/** Functions that return the current depth of each queue. The owner of each queue sets its function. */
export interface Depths {
  /** Inputs waiting for the engine's loop. */
  inboxCount: () => number
  /** User requests that are not in a batch yet. */
  pendingCount: () => number
  pendingBytes: () => number
  /** The number of open client connections. */
  clientConnectionCount: () => number
  /** Bytes reserved for answers to clients. */
  answerBytes: () => number
  /** How long the engine's current write to the log has waited, or 0. */
  logWaitMillis?: () => number
}

export class Telemetry extends Context.Service<
  Telemetry,
  {
    readonly counters: Counters
    readonly depths: Depths
    /** Writes one line to the diagnostic log. Use this only for rare or rate-limited events. */
    readonly report: (event: NodeEvent) => void
    /** Returns the last few hundred events as JSON, oldest first. */
    readonly recentEvents: () => ReadonlyArray<string>
  }
>()("sealog/Telemetry") {}
