/** The contract of Effect's `PersistedQueue`, run against each store, including Effect's in-memory store. */
import { assert, describe, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as PersistedQueue from "effect/persistence/PersistedQueue"
import * as Schedule from "effect/Schedule"
import * as Schema from "effect/Schema"
import type * as Scope from "effect/Scope"

type Store = PersistedQueue.PersistedQueueStore["Service"]
/** Starts another program on the same queues. The program ends with the scope. */
type Join = Effect.Effect<Store, never, Scope.Scope>

const queueOf = (store: Store, name = "jobs", maxAttempts = 2) =>
  PersistedQueue.make({
    name,
    schema: Schema.String,
    maxAttempts,
    retrySchedule: Schedule.spaced(1)
  }).pipe(
    Effect.provide(PersistedQueue.layer),
    Effect.provideService(PersistedQueue.PersistedQueueStore, store)
  )
const taken = (queue: PersistedQueue.PersistedQueue<string>) =>
  queue.take((value, { attempts }) => Effect.succeed(`${value} ${attempts}`))

/** `cluster` starts a new cluster. `programs` is how many programs can share a queue. */
export function describePersistedQueue<E>(
  name: string,
  cluster: Effect.Effect<Join, E, Scope.Scope>,
  programs: 1 | 2 = 2
): void {
  const test = (
    title: string,
    body: (join: Join) => Effect.Effect<void, unknown, Scope.Scope>,
    missing?: string
  ) =>
    it.live(title, (context) => {
      context.skip(missing !== undefined, missing)
      return Effect.flatMap(cluster, body).pipe(Effect.scoped)
    })

  describe(name, () => {
    test("delivers each item once and in order, also to a waiting consumer", (join) =>
      Effect.gen(function* () {
        const queue = yield* queueOf(yield* join)
        const early = yield* Effect.forkChild(taken(queue))
        for (const value of ["a", "b", "c"]) yield* queue.offer(value)
        assert.strictEqual(yield* Fiber.join(early), "a 1")
        assert.strictEqual(yield* taken(queue), "b 1")
        const other = yield* queueOf(yield* join, "other")
        yield* other.offer("x")
        assert.strictEqual(yield* taken(other), "x 1")
        assert.strictEqual(yield* taken(queue), "c 1")
      }))

    test("delivers a failed item again, up to the limit on attempts", (join) =>
      Effect.gen(function* () {
        const queue = yield* queueOf(yield* join)
        yield* queue.offer("a")
        const failing = queue.take((value, { attempts }) => Effect.fail(`${value} ${attempts}`))
        assert.strictEqual(yield* Effect.flip(failing), "a 1")
        assert.strictEqual(yield* Effect.flip(failing), "a 2")
        yield* queue.offer("b")
        assert.strictEqual(yield* taken(queue), "b 1")
      }))

    test("delivers an item again if its consumer is interrupted, and counts no attempt", (join) =>
      Effect.gen(function* () {
        const queue = yield* queueOf(yield* join)
        yield* queue.offer("a")
        const started = yield* Deferred.make<void>()
        const taking = queue.take(() =>
          Effect.andThen(Deferred.succeed(started, undefined), Effect.never)
        )
        const fiber = yield* Effect.forkChild(taking)
        yield* Deferred.await(started)
        yield* Fiber.interrupt(fiber)
        assert.strictEqual(yield* taken(queue), "a 1")
      }))

    test("delivers no item to a consumer that has stopped waiting", (join) =>
      Effect.gen(function* () {
        const queue = yield* queueOf(yield* join)
        const waiting = yield* Effect.forEach([1, 2], () => Effect.forkChild(taken(queue)))
        yield* Effect.yieldNow
        yield* Effect.forEach(waiting, Fiber.interrupt)
        yield* queue.offer("a")
        assert.strictEqual(yield* taken(queue), "a 1")
      }))

    test(
      "ignores an item with a known id, until a cleanup or `untilExecuted` frees the id",
      (join) =>
        Effect.gen(function* () {
          const store = yield* join
          const queue = yield* queueOf(store)
          yield* queue.offer("a", { id: "1" })
          yield* queue.offer("b", { id: "1" })
          yield* queue.offer("c", { id: "2" })
          assert.strictEqual(yield* taken(queue), "a 1")
          yield* queue.offer("d", { id: "1" })
          assert.strictEqual(yield* taken(queue), "c 1")
          yield* queue.offer("e", { id: "1", deduplicate: "untilExecuted" })
          assert.strictEqual(yield* taken(queue), "e 1")
          yield* store.cleanup({ timeToLive: Duration.zero, failedTimeToLive: undefined })
          yield* queue.offer("f", { id: "1" })
          assert.strictEqual(yield* taken(queue), "f 1")
        }),
      "isDeadLetterCause" in PersistedQueue
        ? undefined
        : "this `effect` cannot tell a queue to take an id again"
    )

    test("holds a delayed item back until it is due", (join) =>
      Effect.gen(function* () {
        const queue = yield* queueOf(yield* join)
        yield* queue.offer("b")
        const from = performance.now()
        yield* queue.offer("a", { delay: "300 millis" })
        assert.strictEqual(yield* taken(queue), "b 1")
        assert.strictEqual(yield* taken(queue), "a 1")
        assert.isAtLeast(performance.now() - from, 290)
      }))

    if (programs === 1) return

    test("delivers every item to exactly one of two programs", (join) =>
      Effect.gen(function* () {
        const queues = [yield* queueOf(yield* join), yield* queueOf(yield* join)]
        const received: Array<string> = []
        const count = 40
        const done = yield* Deferred.make<void>()
        const take = (queue: PersistedQueue.PersistedQueue<string>) =>
          queue.take((value) =>
            Effect.andThen(
              Effect.yieldNow,
              Effect.suspend(() =>
                received.push(value) === count ? Deferred.succeed(done, undefined) : Effect.void
              )
            )
          )
        for (const queue of [...queues, ...queues])
          yield* Effect.forkScoped(Effect.forever(take(queue)))
        const values = Array.from({ length: count }, (_, at) => `v${at}`)
        yield* Effect.forEach(values, (value, at) => queues[at % 2]!.offer(value), {
          concurrency: 8
        })
        yield* Deferred.await(done)
        assert.deepStrictEqual(received.toSorted(), values.toSorted())
      }))
  })
}
