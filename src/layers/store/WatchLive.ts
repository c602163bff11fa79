/**
 * Streams the changes that this node applies, whether it is the leader or a follower (SPEC §22).
 *
 * Each watcher stores only its position in the history, so all watchers share one copy of the undelivered
 * changes. A watcher alternates between reading and waiting, and must not miss a change that is applied
 * between the two.
 * Proof: `test/contracts/Watch.ts`, `test/layers/store/Watch.test.ts`, `KeyWait.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import type { Revision } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import { NodeStopped } from "../../domain/replication/engine/Errors.ts"
import * as ChangeFrame from "../../domain/server/api/ChangeFrame.ts"
import { RevisionOutOfRange, type ValueCorrupted } from "../../domain/store/kv/Errors.ts"
import * as Span from "../../domain/store/kv/Span.ts"
import * as Txn from "../../domain/store/kv/Txn.ts"
import type { Position } from "../../domain/store/watch/Backlog.ts"
import type { ChangeSet } from "../../domain/store/watch/Change.ts"
import type { WakeInTurn } from "../../domain/store/watch/ChangeFeed.ts"
import { Compacted } from "../../domain/store/watch/Errors.ts"
import * as History from "../../domain/store/watch/History.ts"
import * as KeyWait from "../../domain/store/watch/KeyWait.ts"
import type { Wake } from "../../domain/store/watch/WatcherIndex.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import { OtherHistory } from "../../services/store/OtherHistory.ts"
import { Watch, type WatchFailure, type WatchOptions } from "../../services/store/Watch.ts"
import { WatchSink } from "../../services/store/WatchSink.ts"
import * as SharedTimeSlice from "../base/runtime/SharedTimeSlice.ts"
import * as HistoryKeeper from "./HistoryKeeper.ts"
import * as ReplicaLive from "./ReplicaLive.ts"
import * as WatchDelivery from "./WatchDelivery.ts"
import { WatchGroups } from "./WatchGroups.ts"

/**
 * How many watchers are woken immediately when an entry is applied, before the writing client gets its
 * answer. Any further watchers are woken later, so that they do not delay that answer.
 */
const atOnceMax = 4
/** How long a key wait lasts at most, if this node cannot read the key. */
const damagedKeyMillis = 1_000

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const { backlog } = applied.feed
  const engine = yield* RaftEngine
  const replica = yield* ReplicaLive.make
  const thread = yield* SharedTimeSlice.make
  const keep = yield* HistoryKeeper.make
  const wakeSoon = yield* WatchDelivery.make
  const scope = yield* Effect.scope
  /** Reads the applied state. The engine outlives this layer, so it does not report the close yet. */
  const view = <A>(read: () => A) =>
    Effect.suspend(() =>
      scope.state._tag === "Closed"
        ? Effect.fail(new NodeStopped({ reason: "it is shutting down" }))
        : replica.view(read, true)
    )
  // Wake all watchers when the engine halts or this layer closes, so that they fail instead of waiting.
  const wakeOnHalt = Effect.onExit(engine.stopped, () => Effect.sync(() => applied.feed.wakeAll()))
  yield* Effect.forkScoped(Effect.exit(wakeOnHalt))

  /** Returns `Compacted` if the history no longer reaches back to revision `from`. */
  const compactedAt = (from: Revision) => {
    const { history } = applied
    const next = (applied.revision + 1) as Revision
    const oldest = History.isKept(history) ? history.since : next
    return from < oldest ? new Compacted({ from, oldest }) : undefined
  }
  /**
   * Reads the changes that start at revision `from`. Recent changes are read immediately. A read of older
   * changes takes longer, so it waits for a time slice (`SharedTimeSlice`).
   */
  const page = ({ span }: WatchOptions, from: Revision) => {
    const read = Effect.flatMap(
      view(
        () =>
          (backlog.holds(from) ? undefined : compactedAt(from)) ??
          applied.readChanges({ span, from })
      ),
      (result) => (result instanceof Compacted ? Effect.fail(result) : Effect.succeed(result))
    )
    return from >= applied.feed.since ? read : thread.run(() => read)
  }
  /** Like `page`, but asks the other members if this node's page is damaged. */
  const anyPage = (options: WatchOptions, from: Revision): ReturnType<typeof page> =>
    Effect.catchTag(page(options, from), "ValueCorrupted", (damage) =>
      // A stream runs outside `ForwardedRequest`, so `isOnePage` is what prevents a loop.
      options.isOnePage === true
        ? Effect.fail(damage)
        : Effect.flatMap(OtherHistory, (read) => read(damage, { span: options.span, from }))
    )
  /** Like `anyPage`, but first reserves room for the largest page. An idle watcher holds no room. */
  const pageInRoom = (options: WatchOptions, from: Revision): ReturnType<typeof page> => {
    const { room } = options
    if (room === undefined) return anyPage(options, from)
    room.settle(0)
    return room.take(Limits.answerBytesMax).pipe(
      Effect.flatMap(() => anyPage(options, from)),
      Effect.map((result) => {
        room.settle(result.sets.length === 0 ? 0 : ChangeFrame.bytesOf(result.sets))
        return result
      })
    )
  }
  const hasStopped = () => scope.state._tag === "Closed" || engine.halted() !== undefined
  const inTurn =
    (wake: Wake): WakeInTurn =>
    (revision, place) =>
      revision !== undefined && place < atOnceMax ? wake(revision) : wakeSoon(() => wake(revision))
  const groups = new WatchGroups({
    feed: applied.feed,
    revision: () => applied.revision,
    read: (span, from) => {
      if (from < applied.feed.since) return undefined
      const exit = Effect.runSyncExit(page({ span }, from))
      return Exit.isSuccess(exit) ? exit.value : undefined
    },
    later: wakeSoon,
    atOnceMax
  })
  /**
   * Waits until a key in the span changes. Returns the revision at which to continue. A watcher with a sink
   * keeps waiting for as long as that sink accepts the changes.
   */
  const nextChange = ({ span }: WatchOptions, from: Revision, sink: WatchSink | undefined) =>
    Effect.callback<Revision>((resume) => {
      // Do not wait if this node has applied revision `from`, or has stopped, since the watcher's last read.
      if (applied.revision >= from || hasStopped()) return resume(Effect.succeed(from))
      if (sink !== undefined && from === applied.revision + 1) {
        return Effect.sync(groups.join(span, sink, resume))
      }
      const wake = (revision: Revision | undefined) =>
        resume(Effect.succeed(Math.max(revision ?? from, from) as Revision))
      return Effect.sync(applied.feed.wait(span, inTurn(wake)))
    })
  const keyChange = keyChangeOf(applied, view, inTurn)
  const from = (options: WatchOptions, first: Revision): Stream.Stream<ChangeSet, WatchFailure> => {
    const mark = (next: Revision): ReadonlyArray<ChangeSet> =>
      options.marks === true ? [{ revision: (next - 1) as Revision, changes: [] }] : []
    if (KeyWait.isAsked(options)) {
      const end = Stream.fromEffectDrain(keyChange(options.span, first))
      return Stream.concat(Stream.fromIterable(mark(first)), end)
    }
    // A watch that starts at a compacted revision must fail before it emits anything. That includes the first
    // mark, an empty change set that only reports the watch's position.
    const opening = Stream.suspend(() => {
      const refusal = compactedAt(first)
      return refusal === undefined ? Stream.fromIterable(mark(first)) : Stream.fail(refusal)
    })
    const position: Position = { next: first }
    const all = Stream.paginate({ next: first, isMarkDue: false }, (cursor) =>
      Effect.gen(function* () {
        const result = yield* pageInRoom(options, cursor.next)
        position.next = result.next
        if (options.isOnePage === true)
          return [[...result.sets, ...mark(result.next)], Option.none()] as const
        const onwards = { next: result.next, isMarkDue: false }
        // A client cannot resume from a revision in the backlog.
        const isLate = backlog.holds(cursor.next)
        if (result.sets.length > 0)
          return [result.sets, Option.some({ ...onwards, isMarkDue: isLate })] as const
        const isMarkDue = cursor.isMarkDue || isLate
        if (result.next <= applied.revision) {
          return [[], Option.some({ ...onwards, isMarkDue })] as const
        }
        if (isMarkDue) return [mark(result.next), Option.some(onwards)] as const
        position.next = undefined
        const resumeAt = yield* nextChange(options, result.next, yield* WatchSink)
        position.next = resumeAt
        // The client may not know `result.next`, and cannot resume from before a purge or a new history.
        const hasMoved =
          resumeAt > result.next ||
          applied.purge?.revision === resumeAt - 1 ||
          backlog.until === resumeAt
        return [[], Option.some({ next: resumeAt, isMarkDue: hasMoved })] as const
      })
    )
    const followed = Effect.acquireRelease(
      Effect.sync(() => backlog.follow(position)),
      (unfollow) => Effect.sync(unfollow)
    )
    return Stream.unwrap(Effect.as(followed, Stream.concat(opening, all)))
  }

  /** `NodeFront` has caught up with the leader, so a start beyond `next` is not due to this node's lag. */
  const start = (options: WatchOptions): Stream.Stream<ChangeSet, WatchFailure> => {
    const next = (applied.revision + 1) as Revision
    const first = options.from ?? next
    return first <= next || options.isResumed === false
      ? from(options, first)
      : Stream.fail(new Compacted({ from: first, oldest: next }))
  }

  return Watch.of({
    changes: (options) =>
      Stream.suspend(() => {
        const refusal = refusalOf(options)
        return refusal === undefined ? start(options) : Stream.fail(refusal)
      }),
    keep
  })
})

/** Builds the wait until the one key in `span` may have changed at revision `from` or later. */
const keyChangeOf = (
  applied: AppliedState["Service"],
  view: (read: () => boolean) => Effect.Effect<boolean, NodeStopped | ValueCorrupted>,
  inTurn: (wake: Wake) => WakeInTurn
) =>
  Effect.fnUntraced(function* (span: Span.Span, from: Revision) {
    while (true) {
      const isWoken = Latch.makeUnsafe()
      const hasChanged = view(() => KeyWait.isOver(applied, span, from)).pipe(
        Effect.tap((isOver) => (isOver ? Effect.void : isWoken.await)),
        // A damaged row shows nothing. The waiter reads another member's copy, but must not do so in a loop.
        Effect.catchTag("ValueCorrupted", () =>
          Effect.as(Effect.timeoutOption(isWoken.await, damagedKeyMillis), true)
        )
      )
      // Register before the read, so that no change falls between the two.
      const isOver = yield* Effect.acquireUseRelease(
        Effect.sync(() =>
          applied.feed.waitForKey(
            span,
            inTurn(() => isWoken.openUnsafe())
          )
        ),
        () => hasChanged,
        (withdraw) => Effect.sync(withdraw)
      )
      if (isOver) return
    }
  })

function refusalOf({ from, span }: WatchOptions) {
  // The upper bound of a single key is one byte longer than that key, so only the key is checked.
  const key = Span.soleKeyOf(span)
  for (const bound of key === undefined ? Span.boundsGiven(span) : [key]) {
    const refusal = Txn.keyRefusalOf(bound)
    if (refusal !== undefined) return refusal
  }
  const { revisionMax } = Limits
  const isRevision =
    from === undefined || (Number.isInteger(from) && from >= 1 && from <= revisionMax)
  return isRevision ? undefined : new RevisionOutOfRange({ revision: from, revisionMax })
}

export const layer = Layer.effect(Watch, make)
