/**
 * The counters of the requests for keys that arrive at a node: by kind, by outcome and by client.
 *
 * Their number has a bound, whatever the clients send.
 * Proof: `test/layers/server/rpc/RequestMeter.test.ts`.
 */
import { Histogram } from "./Histogram.ts"
import { LogThrottle } from "./LogThrottle.ts"

export const kinds = ["get", "range", "put", "delete", "txn"] as const
export type Kind = (typeof kinds)[number]

/** `denied` means `AccessDenied`, and `cancelled` means that the caller stopped waiting. */
export type Outcome = "ok" | "denied" | "failed" | "cancelled"

/** How many clients get counters of their own. */
export const clientsMax = 100
/** A client's name cannot contain parentheses (`namePattern`), so no client can take these two labels. */
export const otherLabel = "(other)"
export const localLabel = "(local)"

/** The counters of one client. Mutable. */
export interface ClientCounts {
  requestCount: number
  sentBytes: number
}

/** The counters of one kind of request. Mutable. */
export class KindCounts {
  readonly outcomes: Record<Outcome, number> = { ok: 0, denied: 0, failed: 0, cancelled: 0 }
  readonly seconds: Histogram = new Histogram([
    0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10
  ])
}

/** Mutable. Each node has one instance. */
export class RequestCounts {
  readonly byKind: Readonly<Record<Kind, KindCounts>> = {
    get: new KindCounts(),
    range: new KindCounts(),
    put: new KindCounts(),
    delete: new KindCounts(),
    txn: new KindCounts()
  }
  /** The callers without an access file. */
  readonly local: ClientCounts = { requestCount: 0, sentBytes: 0 }
  /** The clients after the first `clientsMax`, and those without a grant. */
  readonly other: ClientCounts = { requestCount: 0, sentBytes: 0 }
  readonly slowReads: LogThrottle = new LogThrottle()
  private readonly named = new Map<string, ClientCounts>()
  private onClient: ((label: string, counts: ClientCounts) => void) | undefined = undefined

  /** Returns the counters of the client with this name. A client keeps them until the node stops. */
  ofClient(name: string): ClientCounts {
    const known = this.named.get(name)
    if (known !== undefined) return known
    if (this.named.size === clientsMax) return this.other
    const counts = { requestCount: 0, sentBytes: 0 }
    this.named.set(name, counts)
    this.onClient?.(name, counts)
    return counts
  }

  /** Calls `listener` once for each present and future label. It replaces an earlier listener. */
  watchClients(listener: (label: string, counts: ClientCounts) => void): void {
    this.onClient = listener
    listener(localLabel, this.local)
    listener(otherLabel, this.other)
    for (const [name, counts] of this.named) listener(name, counts)
  }
}
