/**
 * The metrics of the process, under the names that Prometheus' own client libraries use.
 *
 * Only `sealog serve` registers these metrics. An embedding program exports its own process metrics.
 * Proof: `test/e2e/Metrics.test.ts`.
 */
import { performance } from "node:perf_hooks"
import { getHeapStatistics } from "node:v8"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Descriptors from "./Descriptors.ts"
import * as MetricFamily from "./MetricFamily.ts"

const { counter, gauge } = MetricFamily

const families: ReadonlyArray<MetricFamily.Family> = [
  counter("process_cpu_seconds_total", "User and system CPU time", () => {
    const { system, user } = process.cpuUsage()
    return (system + user) / 1e6
  }),
  gauge(
    "nodejs_heap_size_used_bytes",
    "JavaScript heap in use",
    () => getHeapStatistics().used_heap_size
  ),
  gauge(
    "process_start_time_seconds",
    "Time at which the process started, in seconds since 1970",
    () => performance.timeOrigin / 1_000
  ),
  counter(
    "nodejs_eventloop_active_seconds_total",
    "Total time for which the event loop was busy. The rate of increase shows the load on the main thread.",
    () => performance.eventLoopUtilization().active / 1_000
  )
]

/** On Linux without `/proc`, reading the resident memory throws, which would fail the whole scrape. */
const residentMemory = (): ReadonlyArray<MetricFamily.Family> =>
  Result.isFailure(Result.try(process.memoryUsage.rss))
    ? []
    : [gauge("process_resident_memory_bytes", "Resident memory", process.memoryUsage.rss)]

export const layer: Layer.Layer<never> = Layer.effectDiscard(
  Effect.suspend(() =>
    MetricFamily.register(
      [...families, ...residentMemory(), ...Descriptors.families(Descriptors.reader())],
      {}
    )
  )
)
