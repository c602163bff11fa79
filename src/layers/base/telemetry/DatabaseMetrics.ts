/**
 * The metrics of an instance of `sealog serve --database`. A standby has them too, although it has no node.
 *
 * Proof: `test/e2e/DatabaseService.test.ts`.
 */
import type { SharedLead } from "../../../services/replication/SharedLead.ts"
import * as MetricFamily from "./MetricFamily.ts"

/** `lead` returns `undefined` while the instance has not opened the log. */
export const families = (
  lead: () => SharedLead["Service"] | undefined
): ReadonlyArray<MetricFamily.Family> => [
  MetricFamily.gauge(
    "sealog_database_holder",
    "With --database: 1 if this instance has opened the log, 0 on a standby",
    () => (lead() === undefined ? 0 : 1)
  ),
  MetricFamily.gauge(
    "sealog_database_wait_seconds",
    "With --database: how long the oldest unanswered commit has waited for the database",
    () => (lead()?.waitMillis() ?? 0) / 1_000
  )
]
