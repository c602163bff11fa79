/**
 * Checks that a leased key is removed neither too early nor too late (SPEC §23).
 *
 * A lease lasts at least one TTL from the time that the last acknowledged renewal was sent. An abandoned
 * lease must expire, but each new leader restarts its TTL. So the deadline counts from the time of healing,
 * and grows with each election since then. Proof: `test/nemesis/LeaseJudge.test.ts`.
 */
import { electionMillis } from "../../scripts/processes/ElectionTimeouts.ts"
import type { Call } from "./History.ts"
import type { Leased, Watched, Witnessed } from "./Witnessed.ts"

/** The leader checks for expired leases four times a second, and then has to commit the expiry. */
const expiryCheckMillis = 500
/** How long a leader on a busy machine may go without being scheduled. */
const pauseMillisMax = 2 * electionMillis

/** Returns one sentence for each violation. */
export function findings(
  calls: ReadonlyArray<Call>,
  { healed, leased, watched }: Pick<Witnessed, "healed" | "leased" | "watched">
): ReadonlyArray<string> {
  const firstSeenAt = firstSeenTimes(calls, watched)
  const [put, removed] = [new Set<string>(), new Map<string, number>()]
  for (const { changes, revision } of watched.flatMap(({ told }) => told)) {
    for (const { key, value } of changes) {
      if (value === undefined) removed.set(key, revision)
      else put.add(key)
    }
  }
  return leased.flatMap((lease) => {
    const revision = removed.get(lease.key)
    const goneAt = Math.min(
      revision === undefined ? Number.POSITIVE_INFINITY : firstSeenAt(revision),
      lease.unknownAt ?? Number.POSITIVE_INFINITY
    )
    return [
      ...removedEarly(lease, goneAt),
      ...(healed === undefined ? [] : removedLate(lease, healed)),
      ...(put.has(lease.key) && revision === undefined
        ? [`${lease.key} was never removed, though its lease was given up`]
        : [])
    ]
  })
}

function removedEarly(lease: Leased, goneAt: number): ReadonlyArray<string> {
  const { key, keptAt, revokedAt = Number.POSITIVE_INFINITY, ttlMillis } = lease
  const promisedUntil = Math.min(Math.max(...keptAt) + ttlMillis, revokedAt)
  return goneAt >= promisedUntil
    ? []
    : [
        `${key} was gone ${(promisedUntil - goneAt).toFixed(0)} ms before its lease of ${ttlMillis} ms could expire`
      ]
}

function removedLate(
  { givenUpAt = 0, key, thereAt = 0, ttlMillis }: Leased,
  { at, elections }: NonNullable<Witnessed["healed"]>
): ReadonlyArray<string> {
  const leadersMillis = (elections + 1) * ttlMillis + elections * 2 * electionMillis
  const goneBy = Math.max(givenUpAt, at) + leadersMillis + expiryCheckMillis + pauseMillisMax
  return thereAt <= goneBy
    ? []
    : [
        `${key} was there ${(thereAt - goneBy).toFixed(0)} ms after its lease of ${ttlMillis} ms must have ended, with ${elections} elections since all was healed`
      ]
}

/** Returns a function that gives the first time at which any client saw a revision or a later one. */
function firstSeenTimes(calls: ReadonlyArray<Call>, watched: ReadonlyArray<Watched>) {
  const observations = [
    ...calls.flatMap(({ end }) =>
      end._tag === "Answered"
        ? [{ at: end.at, revision: Math.max(end.answer.taken ?? 0, end.answer.seen ?? 0) }]
        : []
    ),
    ...watched.flatMap(({ told }) => told)
  ].sort((a, b) => a.at - b.at)
  // Keep only the observations that raise the highest revision seen so far.
  const firsts: Array<(typeof observations)[number]> = []
  for (const observation of observations)
    if (observation.revision > (firsts.at(-1)?.revision ?? -1)) firsts.push(observation)
  return (revision: number): number =>
    firsts.find((first) => first.revision >= revision)?.at ?? Number.POSITIVE_INFINITY
}
