/** Workers outlive an outage, hold many items, and share a queue without many conflicts. */
import { assert, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Logger from "effect/Logger"
import { PersistedQueueStore } from "effect/persistence/PersistedQueue"
import * as Random from "effect/Random"
import * as Stream from "effect/Stream"
import * as TestClock from "effect/testing/TestClock"
import * as Limits from "../../../../src/domain/Limits.ts"
import { ProposalTimedOut } from "../../../../src/domain/replication/engine/Errors.ts"
import * as SealogPersistedQueue from "../../../../src/layers/library/effect-cluster/SealogPersistedQueue.ts"
import { Leases } from "../../../../src/services/store/Leases.ts"
import { Watch } from "../../../../src/services/store/Watch.ts"
import { start } from "../../../support/Fibers.ts"
import { interceptedStore } from "../../../support/InterceptedStore.ts"
import { serviceOf, whileTicking } from "../../../support/LimitPrograms.ts"

const timedOut = new ProposalTimedOut({ timeoutMillis: 1 })
const idsOf = (length: number) => Array.from({ length }, (_, at) => `${at}`)
const takeId = (queue: PersistedQueueStore["Service"]) =>
  Effect.map(
    queue.take({ name: "jobs", maxAttempts: 10, retryDelay: () => Effect.die("nothing fails") }),
    ({ id }) => id
  )

const setUp = Effect.gen(function* () {
  const node = yield* interceptedStore
  yield* Context.get(node.context, Watch).keep({})
  const program = (context = node.context) =>
    Effect.provideContext(serviceOf(PersistedQueueStore, SealogPersistedQueue.layer()), context)
  const sender = yield* program()
  const offer = (id: string) => sender.offer({ name: "jobs", id, element: 0, isCustomId: true })
  return { ...node, offer, program }
})

it.effect.each(["range", "watch", "grant", "txn", "answer"])(
  "a queue worker still receives its item after three timeouts at this step of taking it: %s",
  (broken) =>
    Effect.gen(function* () {
      const { context, hooks, offer, program, store } = yield* setUp
      const [leases, watch] = [Context.get(context, Leases), Context.get(context, Watch)]
      let failureCount = 0
      const gate = (call: string) =>
        Effect.suspend(() =>
          call === broken && failureCount++ < 3 ? Effect.fail(timedOut) : Effect.void
        )
      hooks.range = (options) => Effect.andThen(gate("range"), store.range(options))
      hooks.txn = (options) =>
        options.onSuccess.some((operation) => "lease" in operation)
          ? gate("txn").pipe(Effect.andThen(store.txn(options)), Effect.tap(gate("answer")))
          : store.txn(options)
      const queue = yield* program(
        context.pipe(
          Context.add(Leases, {
            ...leases,
            grant: (options) => Effect.andThen(gate("grant"), leases.grant(options))
          }),
          Context.add(Watch, {
            ...watch,
            changes: (options) => Stream.unwrap(Effect.as(gate("watch"), watch.changes(options)))
          })
        )
      )
      const lines: Array<unknown> = []
      const logger = Logger.layer([Logger.make(({ message }) => lines.push(message))])
      yield* start(Effect.delay(offer("a"), 15_000))
      const worker = Effect.provide(Effect.scoped(takeId(queue)), logger)
      assert.strictEqual(yield* whileTicking(worker, TestClock.adjust(500)), "a")
      assert.isAbove(failureCount, 3)
      assert.include(lines.join(), "cannot take a queue item yet")
    })
)

it.effect(
  "a queue worker can be interrupted while the store keeps timing out, and fails if the store denies access",
  () =>
    Effect.gen(function* () {
      const { hooks, program } = yield* setUp
      const take = Effect.provide(takeId(yield* program()), Logger.layer([]))
      hooks.range = () => Effect.fail(timedOut)
      yield* Fiber.interrupt(yield* start(take))
      hooks.range = () => Effect.fail({ _tag: "AccessDenied", message: "denied" } as never)
      assert.strictEqual((yield* Effect.flip(take)).message, "denied")
    })
)

it.effect(
  "a program that takes more queue items than one lease can hold gets a second lease for the rest",
  () =>
    Effect.gen(function* () {
      const { offer, program, store } = yield* setUp
      const ids = idsOf(Limits.leaseKeysMax + 100)
      yield* Effect.forEach(ids, offer, { concurrency: 200 })
      const takes = Effect.replicateEffect(takeId(yield* program()), ids.length, {
        concurrency: "unbounded"
      })
      assert.deepStrictEqual((yield* takes).toSorted(), ids.toSorted())
      const span = { _tag: "Prefix", prefix: Buffer.from("queue/taken/") } as const
      const { entries } = yield* store.range({ span, limit: 2_000, withExpiry: true })
      assert.lengthOf(entries, ids.length)
      assert.strictEqual(new Set(entries.map(({ lease }) => lease)).size, 2)
    })
)

it.effect.each([0, 200])(
  "16 competing queue workers need at most 4 transactions per item on average, if items arrive %d ms apart",
  (gapMillis) =>
    Effect.gen(function* () {
      const { hooks, offer, program, store } = yield* setUp
      const ids = idsOf(48)
      const received: Array<string> = []
      let transactionCount = 0
      hooks.txn = (options) => {
        const isOffer = Buffer.from(options.compares[0]!.key).includes("queue/item/")
        if (isOffer) return store.txn(options)
        transactionCount += 1
        return Effect.delay(store.txn(options), 10)
      }
      const offers = yield* start(Effect.forEach(ids, (id) => Effect.delay(offer(id), gapMillis)))
      if (gapMillis === 0) yield* Fiber.join(offers)
      const workers = (yield* Effect.replicateEffect(program(), 16)).map((queue) =>
        Effect.repeat(Effect.scoped(takeId(queue)), {
          until: (id) => received.push(id) === ids.length
        })
      )
      yield* whileTicking(Effect.raceAllFirst(workers), TestClock.adjust(10))
      assert.sameMembers(received, ids)
      assert.isAtMost(transactionCount, 4 * ids.length)
    }).pipe(Random.withSeed(1))
)
