/**
 * Checks the revisions in the answers across all keys (SPEC §7).
 *
 * Every call that changes something creates the next revision. So no two calls share a revision, and a call's
 * revision is above every revision seen before the call began. At the end, every revision must be accounted
 * for, at least by a write of unknown outcome. A write that was applied twice leaves one revision too many.
 * Proof: `test/nemesis/Judge.test.ts`.
 */
import type { Call } from "./History.ts"

interface Change {
  readonly call: Call
  readonly revision: number
}

/**
 * Returns one sentence for each violation. `last` is the final revision of the store. `beside` holds the
 * revisions that no recorded call created: those of locks and of ended leases.
 */
export function findings(
  calls: ReadonlyArray<Call>,
  last: number | undefined,
  beside: ReadonlySet<number> = new Set()
): ReadonlyArray<string> {
  const countViolations = last === undefined ? [] : unexplainedRevisions(calls, last, beside)
  return [...duplicateRevisions(calls), ...backwardRevisions(calls), ...countViolations]
}

const changesOf = (calls: ReadonlyArray<Call>): ReadonlyArray<Change> =>
  calls.flatMap((call) => {
    const revision = call.end._tag === "Answered" ? call.end.answer.taken : undefined
    return revision === undefined ? [] : [{ call, revision }]
  })

const describe = ({ client, invokedAt, writes }: Call): string =>
  `client ${client}'s call at ${invokedAt.toFixed(3)} (${writes.map(({ _tag, key }) => `${_tag} ${key}`).join(", ")})`

function duplicateRevisions(calls: ReadonlyArray<Call>): ReadonlyArray<string> {
  const byRevision = Map.groupBy(changesOf(calls), ({ revision }) => revision)
  return [...byRevision].flatMap(([revision, changes]) =>
    changes.length === 1
      ? []
      : [
          `revision ${revision} belongs to both ${changes.map(({ call }) => describe(call)).join(" and ")}`
        ]
  )
}

/** Finds revisions that go backwards in real time, by walking through calls and returns in time order. */
function backwardRevisions(calls: ReadonlyArray<Call>): ReadonlyArray<string> {
  const returns = calls
    .flatMap(({ end }) => (end._tag === "Answered" ? [{ at: end.at, ...end.answer }] : []))
    .sort((a, b) => a.at - b.at)
  const violations: Array<string> = []
  let highestSeen = 0
  let next = 0
  for (const call of calls.toSorted((a, b) => a.invokedAt - b.invokedAt)) {
    // When the times are equal, a call is ordered before a return.
    for (; next < returns.length && returns[next]!.at < call.invokedAt; next++) {
      highestSeen = Math.max(highestSeen, returns[next]!.seen ?? 0, returns[next]!.taken ?? 0)
    }
    if (call.end._tag !== "Answered") continue
    const { taken } = call.end.answer
    if (taken !== undefined && taken <= highestSeen) {
      violations.push(
        `${describe(call)} took revision ${taken}, and ${highestSeen} was seen before it began`
      )
    }
  }
  return violations
}

function unexplainedRevisions(
  calls: ReadonlyArray<Call>,
  last: number,
  beside: ReadonlySet<number>
): ReadonlyArray<string> {
  const revisions = new Set(changesOf(calls).map(({ revision }) => revision))
  const newest = Math.max(0, ...revisions)
  const unknownWrites = calls.filter(
    ({ end, writes }) => end._tag === "Unknown" && writes.length > 0
  )
  if (newest > last) return [`revision ${newest} was answered, and the store ended at ${last}`]
  const unexplained = last - revisions.size - unknownWrites.length - beside.size
  return unexplained <= 0
    ? []
    : [
        `the store ended at revision ${last}; ${revisions.size} were answered and ${unknownWrites.length} writes are of unknown outcome, so ${unexplained} more changes were made than requested`
      ]
}
