/**
 * The metrics of the process, under the names that Prometheus' own client libraries use.
 *
 * Only `sealog serve` registers these metrics. An embedding program exports its own process metrics.
 * Proof: `test/e2e/Metrics.test.ts`.
 */
import { performance } from "node:perf_hooks"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Descriptors from "./Descriptors.ts"
import * as MetricFamily from "./MetricFamily.ts"

const { counter, gauge } = MetricFamily

const families: ReadonlyArray<MetricFamily.Family> = [
  counter("process_cpu_seconds_total", "User and system CPU time", () => {
    const { system, user } = process.cpuUsage()
    return (system + user) / 1e6
  }),
  gauge("process_resident_memory_bytes", "Resident memory", () => process.memoryUsage.rss()),
  gauge(
    "nodejs_heap_size_used_bytes",
    "JavaScript heap in use",
    () => process.memoryUsage().heapUsed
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

export const layer: Layer.Layer<never> = Layer.effectDiscard(
  Effect.suspend(() =>
    MetricFamily.register([...families, ...Descriptors.families(Descriptors.reader())], {})
  )
)
