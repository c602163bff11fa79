/**
 * Chooses the revision at which a store continues an older copy of its data (SPEC §16).
 *
 * The copy says nothing about the revisions that were issued after it, or after an earlier restore. Only the
 * time orders those restores, so the revision follows the clock.
 * Proof: `test/domain/store/kv/FirstRevision.test.ts`, `test/layers/node/restore/FencingNumbers.test.ts`.
 */
import type { Revision } from "../../Ids.ts"
import { revisionsAhead } from "../../Limits.ts"
import { revisionMax } from "./RevisionCommand.ts"

const fromMillis = Date.UTC(2026, 0)
/** A later date counts as a wrong clock. This leaves room for over 10,000 more raises below `revisionMax`. */
const untilMillis = Date.UTC(2226, 0)
const revisionsPerMilli = 20

export interface Times {
  readonly nowMillis: number
  /** When the copy was made, if that is known. */
  readonly savedAtMillis?: number | undefined
}

/** Returns a revision that exceeds the copy's `revision` by at least `revisionsAhead`, whatever the clock. */
export function after(revision: number, { nowMillis, savedAtMillis = 0 }: Times): Revision {
  const byClock = revisionAt(nowMillis) ?? 0
  const least = revision + revisionsAhead
  // A copy can be near or above the clock. Its result must still grow with the time, but at half the rate,
  // so that the clock catches up.
  const since = Math.min(revision, revisionAt(savedAtMillis) ?? revision)
  const byAge = Math.min(least + Math.floor((byClock - since) / 2), revisionMax)
  return Math.max(least, byClock, byAge) as Revision
}

const revisionAt = (millis: number): number | undefined =>
  millis >= fromMillis && millis < untilMillis
    ? revisionsPerMilli * Math.floor(millis - fromMillis)
    : undefined
