/**
 * Streams the changes that the history holds, and then ends, unlike a watch (SPEC §22).
 *
 * Each page is a watch of its own, which any member can answer. No change is skipped: once a change has been
 * delivered, the stream fails if the history drops a revision that is still unread.
 * Proof: `test/layers/library/values/PastChanges.test.ts`, `test/layers/command/WatchPast.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import type { Revision } from "../../../domain/Ids.ts"
import type { RangeRefusal } from "../../../domain/store/kv/Errors.ts"
import type { Span } from "../../../domain/store/kv/Span.ts"
import * as Txn from "../../../domain/store/kv/Txn.ts"
import type { ChangeSet } from "../../../domain/store/watch/Change.ts"
import { Compacted } from "../../../domain/store/watch/Errors.ts"
import { type KvReadFailure, KvStore } from "../../../services/store/KvStore.ts"
import { Watch, type WatchFailure } from "../../../services/store/Watch.ts"

/** The revisions that the history holds when a list of past changes starts. */
export interface Extent {
  /** The oldest revision in the history. If the history is empty, it is above `newest`. */
  readonly since: Revision
  /** The store's revision, with which the list ends. To follow later changes, watch from the next one. */
  readonly newest: Revision
}

export interface Query {
  readonly span: Span
  /** The first revision to deliver. If absent, the stream starts where the history does. */
  readonly from: Revision | undefined
  /** Runs once: before the first change, or before the end if there is no change. */
  readonly onStart: (extent: Extent) => Effect.Effect<unknown>
}

/** Why past changes cannot be listed. */
export type Failure = KvReadFailure | RangeRefusal | WatchFailure

/** `Compacted`, with the advice that suits a list of past changes. */
class PastCompacted extends Compacted {
  override get message() {
    return `cannot list the changes from revision ${this.from}, because the history now starts at revision ${this.oldest}; start there, or look for an earlier value with \`sealog snapshot read\``
  }
}

/** Streams each change set up to the revision that is current when the stream starts. */
export const of = ({
  from,
  onStart,
  span
}: Query): Stream.Stream<ChangeSet, Failure, KvStore | Watch> =>
  Effect.gen(function* () {
    const refusal = Txn.revisionRefusalOf(from ?? 1)
    if (refusal !== undefined) return yield* refusal
    const watch = yield* Watch
    const { revision: newest } = yield* (yield* KvStore).range({ span, limit: 1, keysOnly: true })
    // The store has gone back. An empty list would hide the next changes from a caller that polls.
    if (from !== undefined && from > newest + 1)
      return yield* new Compacted({ from, oldest: (newest + 1) as Revision })
    let { since } = yield* Effect.catchTag(
      watch.keep({ isRenewed: true }),
      "HistoryBytesOutOfRange",
      Effect.die
    )
    /** A full history keeps dropping revisions, so its start can move until the first change is delivered. */
    let hasStarted = false
    const start = Effect.suspend((): Effect.Effect<unknown> => {
      if (hasStarted) return Effect.void
      hasStarted = true
      return onStart({ since, newest })
    })
    const step = Effect.fnUntraced(function* (next: Revision) {
      if (next > newest) return yield* Effect.as(start, [[], Option.none()] as const)
      const page = yield* Effect.catchTag(pageOf(watch, span, next), "Compacted", Effect.succeed)
      if (page instanceof Compacted) {
        if (page.from > page.oldest) return yield* page
        if (hasStarted || from !== undefined)
          return yield* new PastCompacted({ from: page.from, oldest: page.oldest })
        since = page.oldest
        return [[], Option.some(since)] as const
      }
      const sets = page.sets.filter(({ revision }) => revision <= newest)
      if (sets.length > 0) yield* start
      return [sets, Option.some(page.next)] as const
    })
    return Stream.paginate(from ?? since, step)
  }).pipe(Stream.unwrap)

/** Reads one page, which ends with a mark. Returns its change sets, and the first revision of the next. */
const pageOf = Effect.fnUntraced(function* (watch: Watch["Service"], span: Span, from: Revision) {
  const all = yield* watch.changes({ span, from, isOnePage: true, marks: true }).pipe(
    Stream.takeUntil(({ changes, revision }) => changes.length === 0 && revision >= from),
    Stream.runCollect
  )
  const next = ((all.at(-1)?.revision ?? 0) + 1) as Revision
  if (next <= from) return yield* Effect.die(new Error(markMissing))
  return { sets: all.filter(({ changes }) => changes.length > 0), next }
})

const markMissing =
  "cannot list past changes: the Watch service was called with `marks: true`, but its stream ended without a mark that shows progress. Fix the Watch implementation that you provide"
