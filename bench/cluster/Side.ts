/** The interface of each cluster in the comparison, and the result of one round. */
import type * as Effect from "effect/Effect"
import { summaryOf } from "../../test/support/Summary.ts"

export const operations = ["put", "get", "stale", "mix"] as const
export type Operation = (typeof operations)[number]

export interface Load {
  /** `get` is linearizable and `stale` is not. `mix` is half puts and half gets. */
  readonly operation: Operation
  readonly callers: number
  /** Whether the callers share one client, or each caller has its own client and connection. */
  readonly connections: "shared" | "own"
  /**
   * If true, each caller's own client gets all three endpoints, with a follower first. Otherwise a client
   * gets only the leader's endpoint.
   */
  readonly beginsAtFollower?: boolean
  /** The number of keys from which each call picks at random. The default is 10,000. */
  readonly keyCount?: number
  readonly seconds: number
}

export interface Measured {
  /** The number of calls that were answered. */
  readonly calls: number
  readonly perSecond: number
  readonly p50Millis: number
  readonly p99Millis: number
  /** The ranges of another client, if one lists meanwhile. */
  readonly listsPerSecond?: number
  readonly errors: number
  readonly firstFailure?: string | undefined
}

/** Returns the median of each figure. Errors are summed, because a median would hide those of one round. */
export function summarise<Round extends Measured>(rounds: ReadonlyArray<Round>): Round {
  const medians = Object.entries(rounds[0]!).flatMap(([field, figure]) =>
    typeof figure === "number"
      ? [[field, summaryOf(rounds.map((round) => Number(round[field as keyof Round]))).median]]
      : []
  )
  return {
    ...Object.fromEntries(medians),
    errors: rounds.reduce((sum, { errors }) => sum + errors, 0),
    firstFailure: rounds.find(({ errors }) => errors > 0)?.firstFailure
  }
}

export interface Side<L = Load> {
  readonly name: string
  readonly run: (load: L) => Effect.Effect<Measured>
  readonly nodePids: ReadonlyArray<number>
  readonly clientPid: number
  /** The number of log commits so far, summed over all nodes. */
  readonly syncs: Effect.Effect<number, { readonly message: string }>
}

/** Returns one value from a Prometheus metrics page, or `NaN` if the metric is missing. */
export const counterIn = (metrics: string, name: string): number =>
  Number(new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, "m").exec(metrics)?.[1])
