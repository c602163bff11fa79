/**
 * The stored state of a circuit breaker, and the pure functions that update it.
 *
 * A probe is the single trial call that a half-open circuit allows. The circuit gets a new generation number
 * when a probe starts and when the circuit closes. The outcome of a call from an earlier generation is
 * ignored.
 * Proof: `test/layers/library/values/LimitStores.test.ts`, which compares these functions with Effect's
 * in-memory store.
 */
import * as Duration from "effect/Duration"
import type * as CircuitBreaker from "effect/persistence/CircuitBreaker"
import * as Schema from "effect/Schema"
import type { Step } from "./ExpiringRecords.ts"

/**
 * The fields common to all three states of a circuit. `openings` is the number of consecutive times that the
 * circuit has opened. That number determines the backoff.
 */
const shared = { openings: Schema.Int, expiresAtMillis: Schema.Number }

const Closed = Schema.TaggedStruct("Closed", {
  ...shared,
  generation: Schema.Int,
  backoffUntilMillis: Schema.Number,
  failuresInRow: Schema.Int,
  /**
   * The latest outcomes, oldest first: "x" is a failure and "." a success. Outcomes are recorded only if the
   * circuit's policy is based on the failure rate.
   */
  outcomes: Schema.String
})
type Closed = typeof Closed.Type

export const Circuit = Schema.Union([
  Closed,
  Schema.TaggedStruct("Open", { ...shared, openMillis: Schema.Number, untilMillis: Schema.Number }),
  Schema.TaggedStruct("HalfOpen", {
    ...shared,
    generation: Schema.Int,
    openMillis: Schema.Number,
    /**
     * The time until which a running probe blocks other calls. The field is null if the probe has ended with
     * the outcome `Ignored`. The next call then becomes the probe.
     */
    probeUntilMillis: Schema.NullOr(Schema.Number)
  })
])
export type Circuit = typeof Circuit.Type

export interface Call {
  readonly key: string
  readonly idleMillis: number
  readonly probeMillis: number
  /**
   * The generation number to use if this step starts a new generation. The number must not have been used
   * before.
   */
  readonly newGeneration: number
}

type Report = Parameters<CircuitBreaker.CircuitBreakerStore["Service"]["record"]>[0]
type Admitted =
  | CircuitBreaker.Admission
  | CircuitBreaker.CircuitOpen
  | CircuitBreaker.CircuitHalfOpen
type Recorded = ReturnType<Step<Circuit, CircuitBreaker.Transition | undefined>>

export const admit =
  (call: Call, { CircuitHalfOpen, CircuitOpen }: typeof CircuitBreaker): Step<Circuit, Admitted> =>
  (stored, nowMillis) => {
    const { key } = call
    const circuit = stored ?? closed(call, nowMillis)
    if (circuit._tag === "Closed") {
      const openings = nowMillis < circuit.backoffUntilMillis ? circuit.openings : 0
      const { generation } = circuit
      return [
        { generation, probe: false, consecutiveOpenings: openings, transition: undefined },
        { ...circuit, openings, expiresAtMillis: expiryAfter(call, nowMillis) }
      ]
    }
    if (circuit._tag === "Open" && nowMillis < circuit.untilMillis) {
      const retryAfter = Duration.millis(circuit.untilMillis - nowMillis)
      return [new CircuitOpen({ key, retryAfter }), circuit]
    }
    if (isProbing(circuit, nowMillis)) return [new CircuitHalfOpen({ key }), circuit]
    const { openings, openMillis } = circuit
    const generation = call.newGeneration
    const transition =
      circuit._tag === "Open" ? ({ key, from: "Open", to: "HalfOpen" } as const) : undefined
    return [
      { generation, probe: true, consecutiveOpenings: openings, transition },
      { _tag: "HalfOpen", generation, openings, openMillis, ...probeFrom(call, nowMillis) }
    ]
  }

/**
 * Extends the time for which a probe blocks other calls. Returns false if the probe ended or was replaced.
 */
export const renewProbe =
  (call: Call, generation: number): Step<Circuit, boolean> =>
  (circuit, nowMillis) =>
    circuit?._tag === "HalfOpen" &&
    circuit.generation === generation &&
    circuit.probeUntilMillis !== null
      ? [true, { ...circuit, ...probeFrom(call, nowMillis) }]
      : [false, circuit]

export const record =
  (call: Call, report: Report): Step<Circuit, CircuitBreaker.Transition | undefined> =>
  (circuit, nowMillis) => {
    if (circuit === undefined || circuit._tag === "Open") return [undefined, circuit]
    if (circuit.generation !== report.generation) return [undefined, circuit]
    const { key } = call
    const expiresAtMillis = expiryAfter(call, nowMillis)
    const open = (): Recorded => {
      const openings = circuit.openings + 1
      const openMillis = Duration.toMillis(report.openFor)
      const untilMillis = nowMillis + openMillis
      const edge = { key, from: circuit._tag, to: "Open" } as const
      const expiresAtMillis = expiryAfter(call, untilMillis)
      return [
        { ...edge, retryAfter: report.openFor, consecutiveOpenings: openings },
        { _tag: "Open", openings, openMillis, untilMillis, expiresAtMillis }
      ]
    }
    if (circuit._tag === "Closed") {
      if (report.outcome === "Ignored") return [undefined, { ...circuit, expiresAtMillis }]
      const counted = withOutcome(circuit, report)
      if (isTripped(counted, report.tripPolicy)) return open()
      return [undefined, { ...counted, expiresAtMillis }]
    }
    if (report.outcome === "Failure") return open()
    if (report.outcome === "Ignored") {
      return [undefined, { ...circuit, probeUntilMillis: null, expiresAtMillis }]
    }
    const backoffUntilMillis = nowMillis + circuit.openMillis
    return [
      { key, from: "HalfOpen", to: "Closed" },
      { ...closed(call, nowMillis), openings: circuit.openings, backoffUntilMillis }
    ]
  }

export const read =
  (key: string): Step<Circuit, CircuitBreaker.State> =>
  (circuit, nowMillis) => {
    if (circuit === undefined || circuit._tag === "Closed")
      return [{ _tag: "Closed", key }, circuit]
    const facts = { key, consecutiveOpenings: circuit.openings }
    if (circuit._tag === "HalfOpen") {
      return [{ _tag: "HalfOpen", ...facts, probing: isProbing(circuit, nowMillis) }, circuit]
    }
    const retryAfter = Duration.millis(Math.max(0, circuit.untilMillis - nowMillis))
    return [{ _tag: "Open", ...facts, retryAfter }, circuit]
  }

const closed = (call: Call, nowMillis: number): Closed => ({
  _tag: "Closed",
  generation: call.newGeneration,
  openings: 0,
  backoffUntilMillis: 0,
  failuresInRow: 0,
  outcomes: "",
  expiresAtMillis: expiryAfter(call, nowMillis)
})

/**
 * Returns when an idle circuit expires. The time is rounded up to a whole second, so that the record of a
 * healthy circuit changes once a second instead of on every call.
 */
const expiryAfter = ({ idleMillis }: Call, activeUntilMillis: number): number =>
  Math.ceil((activeUntilMillis + idleMillis) / 1_000) * 1_000

function probeFrom(call: Call, nowMillis: number) {
  const probeUntilMillis = nowMillis + call.probeMillis
  return { probeUntilMillis, expiresAtMillis: expiryAfter(call, probeUntilMillis) }
}

const isProbing = (circuit: Circuit, nowMillis: number): boolean =>
  circuit._tag === "HalfOpen" &&
  circuit.probeUntilMillis !== null &&
  nowMillis < circuit.probeUntilMillis

function withOutcome(circuit: Closed, { outcome, tripPolicy }: Report): Closed {
  const isFailure = outcome === "Failure"
  const outcomes =
    tripPolicy._tag === "Rate"
      ? `${circuit.outcomes}${isFailure ? "x" : "."}`.slice(-tripPolicy.size)
      : circuit.outcomes
  return { ...circuit, failuresInRow: isFailure ? circuit.failuresInRow + 1 : 0, outcomes }
}

function isTripped(
  { failuresInRow, outcomes }: Closed,
  policy: CircuitBreaker.TripPolicy
): boolean {
  if (policy._tag === "Consecutive") return failuresInRow >= policy.failures
  const failureCount = outcomes.replaceAll(".", "").length
  if (failureCount === 0 || outcomes.length < policy.minimumCalls) return false
  return failureCount / outcomes.length >= policy.threshold
}
