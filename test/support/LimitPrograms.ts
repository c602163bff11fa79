/** Programs that share a `KvStore`, and whose clocks a test moves apart from the clock of the node. */
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Queue from "effect/Queue"
import * as TestClock from "effect/testing/TestClock"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { start } from "./Fibers.ts"
import { interceptedStore } from "./InterceptedStore.ts"

type Store = KvStore["Service"]

/** A test clock at this time. */
export const clockAt = (millis: number) =>
  Effect.tap(TestClock.make({ warningDelay: "1 hour" }), (clock) => clock.setTime(millis))

/** `asleep` waits for the next sleep of at least `millisMin` to begin on the returned clock. */
export const watched = Effect.fnUntraced(function* (base: Clock.Clock, millisMin: number) {
  const sleeps = yield* Queue.bounded<number>(64)
  const clock: Clock.Clock = {
    ...base,
    sleep: Effect.fnUntraced(function* (duration) {
      const sleeping = yield* start(base.sleep(duration))
      const millis = Duration.toMillis(duration)
      if (millis >= millisMin) yield* Queue.offer(sleeps, millis)
      yield* Fiber.join(sleeping)
    })
  }
  return { clock, asleep: Queue.take(sleeps) }
})

/** Runs `effect` with this clock. The time-outs of the store stay on the clock of the test. */
export const inProgram = Effect.fnUntraced(function* <A, E, R>(
  effect: Effect.Effect<A, E, R>,
  { clock, store }: { readonly clock: Clock.Clock; readonly store: Store }
) {
  const withClock = Effect.provideService(Clock.Clock, yield* Clock.Clock)
  return yield* effect.pipe(
    Effect.provideService(KvStore, {
      ...store,
      get: (key, options) => withClock(store.get(key, options)),
      range: (options) => withClock(store.range(options)),
      txn: (options) => withClock(store.txn(options))
    }),
    Effect.provideService(Clock.Clock, clock)
  )
})

/** Builds the layer until the scope closes, and returns its service. */
export const serviceOf = <I, S, E, R>(key: Context.Key<I, S>, layer: Layer.Layer<I, E, R>) =>
  Effect.map(Layer.build(Layer.fresh(layer)), Context.get(key))

/** A node in memory. Calls to `hooked` go through the hooks. */
export const hookedNode = Effect.map(interceptedStore, (node) => ({
  ...node,
  hooked: Context.get(node.context, KvStore)
}))

/** Runs `effect`, and repeats `tick`, which advances a test clock, until the effect ends. */
export const whileTicking = Effect.fnUntraced(function* <A, E, R>(
  effect: Effect.Effect<A, E, R>,
  tick: Effect.Effect<void>
) {
  const fiber = yield* start(effect)
  for (let ticks = 0; fiber.pollUnsafe() === undefined; ticks++) {
    if (ticks === 20_000) return yield* Effect.die("the effect does not end")
    for (let turn = 0; turn < 20; turn++) yield* Effect.yieldNow
    yield* tick
  }
  return yield* Fiber.join(fiber)
})
