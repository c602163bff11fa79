/**
 * Bugs that a node of the nemesis has when a test asks for them, so that the judge shows its teeth: they
 * replace parts of the product in that process alone.
 */
import { LeaseTimes } from "../../src/domain/lease/LeaseTimes.ts"
import { ChangeFeed } from "../../src/domain/watch/ChangeFeed.ts"

/** Of so many changes one is not told. */
const everyRevisions = 50
/** What is left of the time of a lease: less than what passes between two questions of its holder. */
const timeLeft = 0.25

/** Others are not of nodes. */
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
      return keep.call(this, { ...lease, ttlMillis: lease.ttlMillis * timeLeft }, fromMillis)
    }
  }
}
