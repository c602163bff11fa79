/**
 * Provides `Watch` on any member (SPEC §9, §22).
 *
 * Before a watch starts, this layer asks the leader to keep the history of changes. If an election is in
 * progress, the layer waits for a leader. It keeps asking for as long as this node has watchers.
 *
 * Proof: `test/contracts/Watch.ts`, `test/e2e/Watch.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import type { QuiescenceBarrier } from "../../services/cutover/QuiescenceBarrier.ts"
import type { MemberConnection } from "../../services/front/MemberConnection.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import type { NodeStatus } from "../../services/node/NodeStatus.ts"
import { Replica } from "../../services/requests/Replica.ts"
import { Watch } from "../../services/requests/Watch.ts"
import * as Periodic from "../runtime/Periodic.ts"
import * as Routes from "./Routes.ts"

/**
 * How many times per `historyIdleMillis` a node with watchers asks the leader to keep the change history. The
 * cluster drops the history if no node has asked for that long.
 */
const renewals = 4

const make = Effect.gen(function* () {
  const replica = yield* Replica
  const watch = yield* Watch
  const { historyIdleMillis } = yield* NodeConfig
  const { here, leader } = yield* Routes.make
  const caughtUp = here("Watch", replica.caughtUp)
  const keep: Watch["Service"]["keep"] = (options) => {
    const { bytes, isRenewed = false } = options
    return bytes === undefined
      ? leader("WatchKeep", { isRenewed }, watch.keep(options))
      : leader("WatchLimit", { bytes }, watch.keep(options))
  }

  /** The number of watchers on this node. */
  let watcherCount = 0
  const countWatcher = Effect.acquireRelease(
    Effect.sync(() => {
      watcherCount += 1
    }),
    () =>
      Effect.sync(() => {
        watcherCount -= 1
      })
  )
  const renew = Effect.suspend(() =>
    watcherCount === 0 ? Effect.void : Effect.ignore(keep({ isRenewed: true }))
  )
  yield* Periodic.every(historyIdleMillis / renewals, renew)
  return Watch.of({
    changes: (options) =>
      Stream.unwrap(
        Effect.gen(function* () {
          yield* Effect.catchTag(keep({}), "HistoryBytesOutOfRange", Effect.die)
          // Catch up with the leader first. Otherwise a lagging node would report writes from before the
          // watch began.
          yield* caughtUp
          yield* countWatcher
          return watch.changes(options)
        })
      ),
    keep
  })
})

/** Wraps the node's own `Watch`, so that the leader keeps the change history while this node has watchers. */
export const layer: Layer.Layer<
  Watch,
  never,
  MemberConnection | NodeConfig | NodeStatus | QuiescenceBarrier | Replica | Watch
> = Layer.effect(Watch, make)
