/**
 * Open file descriptors of this process: as metrics, and as an event before they run out.
 *
 * A process without descriptors takes no connection and says nothing of it: the system hangs up before the
 * program hears of anybody. So the number is looked at every so often, and told when it nears its limit.
 * Where the system does not tell the numbers there is neither metric nor event.
 * Proof: `test/layers/telemetry/Descriptors.test.ts`.
 */
import { readdirSync, readFileSync } from "node:fs"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"
import * as MetricFamily from "./MetricFamily.ts"

export interface Descriptors {
  readonly openCount: number
  readonly countMax: number
}

/** Reads them anew each time; `undefined` where there is no `/proc`. */
export type Reader = () => Descriptors | undefined

/** The limit stays what it was when the process began. */
export function reader(): Reader {
  const countMax = limitOf()
  return () => (countMax === undefined ? undefined : { openCount: openOf(countMax), countMax })
}

function limitOf(): number | undefined {
  try {
    const found = /^Max open files\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "utf8"))
    return found === null ? undefined : Number(found[1])
  } catch {
    return undefined
  }
}

/** The one that the look itself needs is not counted; with none left for it, all are open. */
function openOf(countMax: number): number {
  try {
    return readdirSync("/proc/self/fd").length - 1
  } catch {
    return countMax
  }
}

const { gauge } = MetricFamily

/** Under the names that Prometheus' own client libraries use. */
export const families = (read: Reader): ReadonlyArray<MetricFamily.Family> =>
  read() === undefined
    ? []
    : [
        gauge("process_open_fds", "Open file descriptors", () => read()?.openCount ?? 0),
        gauge("process_max_fds", "Most file descriptors it may open", () => read()?.countMax ?? 0)
      ]

const lookMillis = 2_000
/** Told when less than a tenth is free, and taken back once a fifth is. */
const isLowAt = ({ countMax, openCount }: Descriptors) => 10 * (countMax - openCount) < countMax
const isEnoughAt = ({ countMax, openCount }: Descriptors) => 5 * (countMax - openCount) >= countMax

/** Reports to the log of the node while the scope is open. */
export const watch = (read: Reader): Layer.Layer<never, never, Telemetry> =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const { report } = yield* Telemetry
      let isLow = false
      const look = Effect.sync(() => {
        const found = read()
        if (found === undefined) return
        const changes = isLow ? isEnoughAt(found) : isLowAt(found)
        if (!changes) return
        isLow = !isLow
        report({ _tag: isLow ? "DescriptorsLow" : "DescriptorsEnough", ...found })
      })
      yield* Effect.forkScoped(Effect.forever(Effect.andThen(look, Effect.sleep(lookMillis))))
    })
  )
