/**
 * Watching as its users call it, at any node: it has changes kept before somebody asks for them, and rides
 * out an election before it begins (SPEC §9, §22).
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
import * as Routes from "./Routes.ts"

/** In the time after which changes are not kept any more. */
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

  /** At this node. */
  let watcherCount = 0
  const counted = Effect.acquireRelease(
    Effect.sync(() => {
      watcherCount += 1
    }),
    () =>
      Effect.sync(() => {
        watcherCount -= 1
      })
  )
  const renewed = Effect.suspend(() =>
    watcherCount === 0 ? Effect.void : Effect.ignore(keep({ isRenewed: true }))
  )
  yield* Effect.forkScoped(
    Effect.forever(Effect.andThen(Effect.sleep(historyIdleMillis / renewals), renewed))
  )
  return Watch.of({
    changes: (options) =>
      Stream.unwrap(
        Effect.gen(function* () {
          yield* Effect.catchTag(keep({}), "HistoryBytesOutOfRange", Effect.die)
          // So that it is known here, and what was answered before this call is not told as new.
          yield* caughtUp
          yield* counted
          return watch.changes(options)
        })
      ),
    keep
  })
})

/** Stands in front of the one that it requires. */
export const layer: Layer.Layer<
  Watch,
  never,
  MemberConnection | NodeConfig | NodeStatus | QuiescenceBarrier | Replica | Watch
> = Layer.effect(Watch, make)
