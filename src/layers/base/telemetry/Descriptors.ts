/**
 * Exports the number of open file descriptors as a metric, and logs an event before descriptors run out.
 *
 * A process that has run out of descriptors fails silently: the system closes new connections before the
 * program sees them. This module therefore counts the open descriptors periodically, and logs an event when
 * they near the limit. On a system that does not expose the count and the limit, there is no metric and no
 * event.
 * Proof: `test/layers/base/telemetry/Descriptors.test.ts`.
 */
import { readdirSync, readFileSync } from "node:fs"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import * as Periodic from "../runtime/Periodic.ts"
import * as MetricFamily from "./MetricFamily.ts"

export interface Descriptors {
  readonly openCount: number
  readonly countMax: number
}

/** Returns the number of open descriptors and their limit, or `undefined` on a system without `/proc`. */
export type Reader = () => Descriptors | undefined

/**
 * Returns a `Reader`. It reads the descriptor limit only once, and assumes that the limit does not change.
 */
export function reader(): Reader {
  const countMax = limitOf()
  return () => (countMax === undefined ? undefined : { openCount: openOf(countMax), countMax })
}

function limitOf(): number | undefined {
  try {
    const match = /^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))
    return match === null ? undefined : Number(match[1])
  } catch {
    return undefined
  }
}

/**
 * Counts the open descriptors by listing `/proc/self/fd`. The listing itself uses one descriptor, which is
 * left out of the count. If the listing fails, this function assumes that all descriptors are in use, and
 * returns `countMax`.
 */
function openOf(countMax: number): number {
  try {
    return readdirSync("/proc/self/fd").length - 1
  } catch {
    return countMax
  }
}

const { gauge } = MetricFamily

/** Returns the file descriptor metrics. They have the same names as in Prometheus' own client libraries. */
export const families = (read: Reader): ReadonlyArray<MetricFamily.Family> =>
  read() === undefined
    ? []
    : [
        gauge("process_open_fds", "Open file descriptors", () => read()?.openCount ?? 0),
        gauge("process_max_fds", "Limit on open file descriptors", () => read()?.countMax ?? 0)
      ]

const checkMillis = 2_000
/** Descriptors count as low when less than 10% are free. They stay low until at least 20% are free. */
const isLowAt = ({ countMax, openCount }: Descriptors) => 10 * (countMax - openCount) < countMax
const isEnoughAt = ({ countMax, openCount }: Descriptors) => 5 * (countMax - openCount) >= countMax

/**
 * Logs one event when free descriptors run low, and another event when enough are free again. The checks run
 * until the scope closes.
 */
export const watch = (read: Reader): Layer.Layer<never, never, Telemetry> =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const { report } = yield* Telemetry
      let isLow = false
      const check = Effect.sync(() => {
        const descriptors = read()
        if (descriptors === undefined) return
        const hasChanged = isLow ? isEnoughAt(descriptors) : isLowAt(descriptors)
        if (!hasChanged) return
        isLow = !isLow
        report({ _tag: isLow ? "DescriptorsLow" : "DescriptorsEnough", ...descriptors })
      })
      yield* Periodic.forever("descriptor check", Effect.andThen(check, Effect.sleep(checkMillis)))
    })
  )
