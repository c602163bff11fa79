/**
 * Bugs that a test can plant in a node, to show that the judge detects them. They patch production code in
 * that process only.
 */
import { LeaseTimes } from "../../src/domain/store/lease/LeaseTimes.ts"
import { ChangeFeed } from "../../src/domain/store/watch/ChangeFeed.ts"

/** Watchers miss one revision in this many. */
const everyRevisions = 50
/** The fraction of the TTL that a lease gets. It is shorter than the interval between two renewals. */
const ttlFraction = 0.25

/** Ignores the names of bugs that are not planted in nodes. */
export function install(planted: string): void {
  if (planted === "untold-change") {
    const { from } = ChangeFeed.prototype
    ChangeFeed.prototype.from = function* (revision) {
      for (const changes of from.call(this, revision)) {
        if (changes.revision % everyRevisions !== 0) yield changes
      }
    }
  }
  if (planted === "short-lease") {
    const { keep } = LeaseTimes.prototype
    LeaseTimes.prototype.keep = function (lease, fromMillis) {
      return keep.call(this, { ...lease, ttlMillis: lease.ttlMillis * ttlFraction }, fromMillis)
    }
  }
}
