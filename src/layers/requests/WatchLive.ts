/**
 * Tells the changes that this node applies, whoever leads (SPEC §22).
 *
 * Each watcher is a place in the history and no more: what it has not taken yet is kept once for all, by the
 * state. What must never happen: a change left out between what is read and what is waited for. Proof:
 * `test/contracts/Watch.ts`, `test/layers/requests/Watch.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import type { Revision } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import { RevisionOutOfRange } from "../../domain/kv/Errors.ts"
import * as Span from "../../domain/kv/Span.ts"
import * as Txn from "../../domain/kv/Txn.ts"
import * as Limits from "../../domain/Limits.ts"
import type { ChangeSet } from "../../domain/watch/Change.ts"
import { Compacted, HistoryBytesOutOfRange } from "../../domain/watch/Errors.ts"
import * as History from "../../domain/watch/History.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { Coordinator } from "../../services/requests/Coordinator.ts"
import { Watch, type WatchFailure, type WatchOptions } from "../../services/requests/Watch.ts"
import * as MonotonicClock from "../MonotonicClock.ts"
import * as ThreadTurns from "../ThreadTurns.ts"
import * as WorkTurn from "../WorkTurn.ts"
import * as ReplicaLive from "./ReplicaLive.ts"
import * as WatchableLevel from "./WatchableLevel.ts"

/**
 * Who is told in the turn of the entry itself, and so not later than whoever wrote is answered. More of them
 * would hold it up.
 */
const atOnceMax = 4
/** A renewal writes an entry. Clients that may only read ask for it, so there are few. */
const renewalsMax = 8

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const { view } = yield* ReplicaLive.make
  const thread = yield* ThreadTurns.make
  const keep = yield* makeKeep
  const soon = yield* makeSoon
  // Whoever waits is told that nothing will come.
  const ended = Effect.onExit(engine.stopped, () => Effect.sync(() => applied.feed.wakeAll()))
  yield* Effect.forkScoped(Effect.exit(ended))

  /** Are changes from that revision on kept no more? */
  const compactedAt = (from: Revision) => {
    const { history } = applied
    const next = (applied.revision + 1) as Revision
    const oldest = History.isKept(history) ? history.since : next
    return from < oldest ? new Compacted({ from, oldest }) : undefined
  }
  /** What there is from a revision on; of what is new in this turn, of what is old when it is its turn. */
  const page = ({ span }: WatchOptions, from: Revision) => {
    const read = Effect.flatMap(
      view(() => compactedAt(from) ?? applied.readChanges({ span, from })),
      (found) => (found instanceof Compacted ? Effect.fail(found) : Effect.succeed(found))
    )
    return from >= applied.feed.since ? read : thread.run(() => read)
  }
  /** Until one of these keys has changed; returns where to go on. */
  const nextChange = ({ span }: WatchOptions, from: Revision) =>
    Effect.callback<Revision>((resume) => {
      // Something was applied since it was read.
      if (applied.revision >= from) return resume(Effect.succeed(from))
      const withdraw = applied.feed.wait(span, (revision, place) => {
        const next = Effect.succeed(Math.max(revision ?? from, from) as Revision)
        if (revision !== undefined && place < atOnceMax) resume(next)
        else soon(() => resume(next))
      })
      return Effect.sync(withdraw)
    })
  const from = (options: WatchOptions, first: Revision): Stream.Stream<ChangeSet, WatchFailure> => {
    const mark = (next: Revision): ReadonlyArray<ChangeSet> =>
      options.marks === true ? [{ revision: (next - 1) as Revision, changes: [] }] : []
    // Whoever comes too late is told that first of all.
    const begun = Stream.suspend(() => {
      const refusal = compactedAt(first)
      return refusal === undefined ? Stream.fromIterable(mark(first)) : Stream.fail(refusal)
    })
    const all = Stream.paginate({ next: first, isMarkDue: false }, ({ isMarkDue, next }) =>
      Effect.gen(function* () {
        const found = yield* page(options, next)
        const onwards = { next: found.next, isMarkDue: false }
        if (found.sets.length > 0) return [found.sets, Option.some(onwards)] as const
        if (found.next <= applied.revision) {
          return [[], Option.some({ ...onwards, isMarkDue })] as const
        }
        if (isMarkDue) return [mark(found.next), Option.some(onwards)] as const
        const woken = yield* nextChange(options, found.next)
        return [[], Option.some({ next: woken, isMarkDue: woken > found.next })] as const
      }).pipe(Effect.catchTag("Malformed", Effect.die))
    )
    return Stream.concat(begun, all)
  }

  return Watch.of({
    changes: (options) =>
      Stream.suspend(() => {
        const refusal = refusalOf(options)
        return refusal === undefined
          ? from(options, options.from ?? ((applied.revision + 1) as Revision))
          : Stream.fail(refusal)
      }),
    keep
  })
})

/** Has the leader keep changes, and go on keeping them. */
const makeKeep = Effect.gen(function* () {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const hasLevel = yield* WatchableLevel.make
  const { historyIdleMillis } = yield* NodeConfig
  const nowMillis = yield* MonotonicClock.now
  let renewedAt = Number.NEGATIVE_INFINITY
  return Effect.fnUntraced(function* ({
    bytes,
    isRenewed = false
  }: Parameters<Watch["Service"]["keep"]>[0]) {
    const { historyBytesMax: most, historyBytesMin: least } = Limits
    if (bytes !== undefined && !(Number.isInteger(bytes) && bytes >= least && bytes <= most)) {
      return yield* new HistoryBytesOutOfRange({ bytes, bytesMin: least, bytesMax: most })
    }
    yield* hasLevel
    const history = History.isKept(applied.history) ? applied.history : undefined
    const bytesMax = bytes ?? history?.bytesMax ?? Limits.historyBytesDefault
    const isDue = isRenewed && nowMillis() - renewedAt >= historyIdleMillis / renewalsMax
    if (isDue || history?.bytesMax !== bytesMax) {
      yield* coordinator.keepHistory(bytesMax)
      // Only the leader comes so far. The others must go on sending renewals to it.
      renewedAt = nowMillis()
    }
    const kept = applied.history
    invariant(kept !== undefined, "changes are kept from here on")
    return { since: kept.since, bytes: kept.bytesMax }
  })
})

/** Wakes one after the other, in portions: each of them reads and sends at once what has changed. */
const makeSoon = Effect.gen(function* () {
  const turn = yield* WorkTurn.make
  const isAny = yield* Latch.make(false)
  let waiting: Array<() => void> = []
  const wakeAll = Effect.gen(function* () {
    yield* isAny.await
    // Not in the turn of the entry, which they would hold up.
    yield* Effect.yieldNow
    const all = waiting
    waiting = []
    isAny.closeUnsafe()
    for (let at = 0; at < all.length; ) {
      turn.portion((isOver) => {
        do all[at++]!()
        while (at < all.length && !isOver())
      })
      yield* turn.pause
    }
  })
  yield* Effect.forkScoped(Effect.forever(wakeAll))
  return (wake: () => void): void => {
    waiting.push(wake)
    isAny.openUnsafe()
  }
})

function refusalOf({ from, span }: WatchOptions) {
  for (const bound of Span.boundsGiven(span)) {
    const refusal = Txn.keyRefusalOf(bound)
    if (refusal !== undefined) return refusal
  }
  const { revisionMax } = Limits
  const isRevision =
    from === undefined || (Number.isInteger(from) && from >= 1 && from <= revisionMax)
  return isRevision ? undefined : new RevisionOutOfRange({ revision: from, revisionMax })
}

export const layer = Layer.effect(Watch, make)
