/**
 * Reads the entries of a log in a database for its leader. A result counts only if its head shows the
 * leader's own lead (SPEC §25).
 *
 * Proof: `test/layers/replication/postgres/Opening.test.ts`,
 * `test/layers/replication/postgres/Takeover.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { GroupId, LogIndex } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as EntryRecord from "../../../domain/replication/log/EntryRecord.ts"
import { SharedLogUnavailable } from "../../../domain/replication/postgres/Errors.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import type { ReadFailure } from "../../../services/replication/SharedLead.ts"
import type {
  Head,
  Lead,
  Outline,
  Page,
  SharedLog
} from "../../../services/replication/SharedLog.ts"
import { retryWhileUnavailable } from "./CallDeadline.ts"
import { EntryCache } from "./EntryCache.ts"
import { isSameLead, outlineOf } from "./Rules.ts"

export const pageBytes = 4 * Limits.mebibyte

interface Reading {
  readonly after: Position.Position
  readonly bytesMax: number
  /** An entry that the database must have. The default is `after`. */
  readonly seen?: Position.Position
}

export const page = (
  shared: SharedLog["Service"],
  own: Lead,
  { after, bytesMax, seen = after }: Reading
): Effect.Effect<Page, ReadFailure> => asLeader(shared, own, seen, shared.read({ after, bytesMax }))

interface Opening {
  readonly groupId: GroupId
  readonly head: Head
  /** The last entry that the local state has applied. */
  readonly applied: LogIndex
}

/**
 * Reads the term and the size of every untrimmed entry. Unless the state has applied some of them, the first
 * page comes with its data, so that a short log takes one read.
 */
export const survey = Effect.fnUntraced(function* (
  shared: SharedLog["Service"],
  own: Lead,
  { applied, groupId, head: { last, trimmed } }: Opening
): Effect.fn.Return<EntryCache, ReadFailure> {
  const cache = new EntryCache()
  let after = trimmed
  while (after.index < last.index) {
    let outline: Outline
    if (after.index === trimmed.index && applied <= trimmed.index) {
      const whole = yield* page(shared, own, { after, bytesMax: pageBytes })
      cache.setPage(Position.after(after.index), recordsOf(groupId, whole))
      outline = outlineOf(whole)
    } else outline = yield* asLeader(shared, own, after, shared.outline(after))
    for (const entry of outline.entries)
      cache.outline(entry, EntryRecord.overheadBytes + entry.bytes)
    after = endOf(outline)
  }
  return cache
})

/** Only a newer leader can trim the entries that an opening needs, so this reports the lost lead instead. */
export const orFenced =
  (shared: SharedLog["Service"], own: Lead, last: Position.Position) =>
  <A>(read: Effect.Effect<A, ReadFailure>): Effect.Effect<A, ReadFailure> =>
    Effect.tapErrorTag(read, "SharedLogTrimmed", () =>
      retryWhileUnavailable(shared, shared.confirm(own, last))
    )

export const recordsOf = (groupId: GroupId, { entries }: Page): ReadonlyArray<Buffer> =>
  entries.map((entry) => EntryRecord.encode(groupId, entry))

/** Returns the last entry of a page that was read from below the log's end. */
export function endOf({ entries }: Outline | Page): Position.Position {
  const newest = entries.at(-1)
  invariant(newest !== undefined, "the database returns every entry up to the log's last index")
  return { term: newest.term, index: newest.index }
}

/** A replica that lags shows an earlier lead, or a loss. So a confirmation decides whether either is true. */
function asLeader<A extends { readonly head: Head }>(
  shared: SharedLog["Service"],
  own: Lead,
  seen: Position.Position,
  read: Effect.Effect<A, ReadFailure>
): Effect.Effect<A, ReadFailure> {
  const doubt = (): Effect.Effect<A, ReadFailure> => {
    const cause = "a replica has answered instead of the primary"
    const failure = new SharedLogUnavailable({
      log: shared.name ?? "(unnamed)",
      operation: "read",
      cause
    })
    return Effect.andThen(shared.confirm(own, seen), Effect.fail(failure))
  }
  const isCurrent = ({ last, lead }: Head) => isSameLead(lead, own) && last.index >= seen.index
  const checked = read.pipe(
    Effect.catchTag("SharedLogRolledBack", doubt),
    Effect.flatMap((result) => (isCurrent(result.head) ? Effect.succeed(result) : doubt()))
  )
  return retryWhileUnavailable(shared, checked)
}
