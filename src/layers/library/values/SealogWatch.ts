/**
 * Starts a watch and waits until it is established. Works with the `Watch` of a node or a client (SPEC §22).
 *
 * If a matching write begins after `subscribe` returns, the watch delivers that write.
 * Proof: `test/contracts/Watch.ts`.
 */
import * as Cause from "effect/Cause"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Pull from "effect/Pull"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { Revision } from "../../../domain/Ids.ts"
import type { ChangeSet } from "../../../domain/store/watch/Change.ts"
import { Watch, type WatchFailure, type WatchOptions } from "../../../services/store/Watch.ts"
import * as CallerGuard from "../../base/calls/CallerGuard.ts"

/** A watch that is already established, as {@link subscribe} returns it. */
export interface Subscription {
  /** Every change with this revision or a later one is delivered. */
  readonly firstRevision: Revision
  /** The stream of changes, for one consumer. It delivers each change set once, and ends with the scope. */
  readonly changes: Stream.Stream<ChangeSet, WatchFailure>
}

/**
 * Starts a watch, and returns once the watch is established. The watch delivers every matching write that
 * begins after that. If the watch cannot start, the call fails with the same error as `Watch.changes`.
 */
export const subscribe = Effect.fnUntraced(function* (
  options: WatchOptions
): Effect.fn.Return<Subscription, WatchFailure, Watch | Scope.Scope> {
  const watch = yield* Watch
  // Pull one change set at a time. With larger chunks, a consumer that stops early would lose change sets.
  const pull = yield* Stream.toPull(Stream.rechunk(watch.changes({ ...options, marks: true }), 1))
  const closed = yield* Deferred.make<never, Cause.Done>()
  yield* Effect.addFinalizer(() => Deferred.fail(closed, Cause.Done()))
  const [mark] = yield* Pull.catchDone(pull, () => markMissing)
  if (mark.changes.length > 0) return yield* markMissing
  const next = CallerGuard.ofEffect(Effect.raceFirst(Deferred.await(closed), pull))
  const sets = Stream.fromPull(Effect.succeed(next))
  return {
    firstRevision: (mark.revision + 1) as Revision,
    changes: Stream.filter(sets, ({ changes }) => options.marks === true || changes.length > 0)
  }
})

const markMissing = Effect.suspend(() =>
  Effect.die(
    new Error(
      "cannot subscribe: the Watch service was called with `marks: true`, but its stream did not begin with a mark (an empty set of changes). Fix the Watch implementation that you provide"
    )
  )
)
