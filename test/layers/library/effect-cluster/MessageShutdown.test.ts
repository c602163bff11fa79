/** A stopping runner gives up on an unresponsive store, and stores nothing after that. */
import { expect, it } from "@effect/vitest"
import { MessageStorage } from "effect/cluster/MessageStorage"
import { Sharding } from "effect/cluster/Sharding"
import * as ShardingConfig from "effect/cluster/ShardingConfig"
import * as Snowflake from "effect/cluster/Snowflake"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as TestClock from "effect/testing/TestClock"
import * as SealogMessageStorage from "../../../../src/layers/library/effect-cluster/SealogMessageStorage.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"

it.effect(
  "a message storage call to an unresponsive store keeps waiting while the runner is up, and fails two seconds after the runner's shutdown",
  () => {
    let isSilent = true
    let isShutdown = false
    const store = Layer.mock(KvStore, { get: () => (isSilent ? Effect.never : Effect.undefined) })
    const runner = () =>
      Effect.provideService(Sharding, { isShutdown: Effect.sync(() => isShutdown) } as never)
    return Effect.gen(function* () {
      const [first, second] = [runner(), runner()]
      const call = (yield* MessageStorage).clearReplies(Snowflake.Snowflake(1n))
      const waiting = yield* Effect.forkDetach(Effect.uninterruptible(first(call)))
      yield* TestClock.adjust("1 minute")
      isShutdown = true
      yield* TestClock.adjust(1_999)
      expect(waiting.pollUnsafe()).toBeUndefined()
      yield* TestClock.adjust(1)
      expect(waiting.pollUnsafe()?._tag).toBe("Failure")
      isSilent = false
      expect((yield* Effect.flip(first(call))).cause).toMatchObject({ _tag: "StoreAbandoned" })
      yield* second(call)
    }).pipe(
      Effect.provide(Layer.provide(SealogMessageStorage.layer(), [store, ShardingConfig.layer()])),
      Effect.provideService(References.MinimumLogLevel, "None")
    )
  }
)
