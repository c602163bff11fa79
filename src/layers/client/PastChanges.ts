/**
 * Reads the changes that the history holds, and then ends, unlike a watch (SPEC §22).
 *
 * Each page is a watch of its own, which any member can answer. No change is skipped: once a change has been
 * delivered, the reading fails if the history drops a revision that is still unread.
 * Proof: `test/layers/command/WatchPast.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import type { Revision } from "../../domain/Ids.ts"
import type { Span } from "../../domain/kv/Span.ts"
import * as Limits from "../../domain/Limits.ts"
import type { ChangeSet } from "../../domain/watch/Change.ts"
import { Compacted } from "../../domain/watch/Errors.ts"
import { KvStore } from "../../services/requests/KvStore.ts"
import { Watch } from "../../services/requests/Watch.ts"
import * as ClientFailure from "./ClientFailure.ts"
import { ClientTransport } from "./ClientTransport.ts"
import * as Idempotent from "./Idempotent.ts"

export interface Query {
  readonly span: Span
  /** The first revision to deliver. If absent, the reading starts where the history does. */
  readonly from: Revision | undefined
}

/** `Compacted`, with the advice that suits a list of past changes. */
class PastCompacted extends Compacted {
  override get message() {
    return `cannot list the changes from revision ${this.from}, because the history now starts at revision ${this.oldest}; start there, or look for an earlier value with \`sealog snapshot read\``
  }
}

/**
 * Passes each change set up to the current revision to `take`, until `take` returns false. Returns that
 * revision as `newest`, and the start of the history as `since`.
 */
export const read = Effect.fnUntraced(function* <E, R>(
  { from, span }: Query,
  take: (set: ChangeSet) => Effect.Effect<boolean, E, R>
) {
  const newest = yield* currentRevision(span)
  let { since } = yield* (yield* Watch).keep({ isRenewed: true })
  /** A full history keeps dropping revisions, so its start can move until the first change is delivered. */
  let isStartFixed = from !== undefined
  let next = from ?? since
  while (next <= newest) {
    const sets = yield* pageOf(span, next)
    if (sets instanceof Compacted) {
      if (isStartFixed) return yield* new PastCompacted({ from: sets.from, oldest: sets.oldest })
      since = sets.oldest
      next = since
      continue
    }
    for (const set of sets) {
      if (set.changes.length === 0 || set.revision > newest) continue
      isStartFixed = true
      if (!(yield* take(set))) return { newest, since }
    }
    next = (sets.at(-1)!.revision + 1) as Revision
  }
  return { newest, since }
})

/** Reads the store's revision. Unlike a watch, this read does not turn the history on. */
const currentRevision = Effect.fnUntraced(function* (span: Span) {
  // The span of one key of the greatest length has an upper bound that is too long for a range.
  const isTooLong = span._tag === "Between" && (span.until?.length ?? 0) > Limits.keyBytesMax
  const { revision } = yield* (yield* KvStore).range({
    span: isTooLong ? { _tag: "Prefix", prefix: span.from } : span,
    limit: 1,
    keysOnly: true
  })
  return revision
})

/** Reads one page, which ends with a mark. A page that breaks off is read again, on any member. */
const pageOf = Effect.fnUntraced(function* (span: Span, from: Revision) {
  const { deadlineMillis, way } = yield* ClientTransport
  const page = way.ask("never", (node) =>
    node.Watch({ span, from, isOnePage: true }).pipe(
      Stream.flattenIterable,
      Stream.takeUntil(({ changes, revision }) => changes.length === 0 && revision >= from),
      Stream.runCollect
    )
  )
  return yield* Idempotent.ask(page, { deadlineMillis }).pipe(
    Effect.catchTag("Compacted", Effect.succeed),
    Effect.mapError(ClientFailure.ofQuestion)
  )
})
