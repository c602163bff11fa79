/** What a holder reports of the disk under its cache, in its status, its seat and its metrics (SPEC §25). */
import { expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Metric from "effect/Metric"
import * as TemporaryDirectory from "../../../../scripts/processes/TemporaryDirectory.ts"
import * as DatabaseNode from "../../../../src/layers/node/DatabaseNode.ts"
import * as Node from "../../../../src/layers/node/Node.ts"
import * as SeatNotice from "../../../../src/layers/replication/postgres/SeatNotice.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import { CacheWatch, type Watched } from "../../../../src/services/replication/CacheWatch.ts"
import { SharedLead } from "../../../../src/services/replication/SharedLead.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { MemoryDatabase, SharedLogMemory } from "../../../../src/shared.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { put } from "../../../support/NodeCalls.ts"
import { valueOf } from "../../../support/Scraping.ts"

const setUp = Effect.gen(function* () {
  const database = new MemoryDatabase()
  const real = yield* Clock.Clock
  let skippedNanos = 0n
  const clock: Clock.Clock = Object.assign(Object.create(real), {
    monotonicTimeNanosUnsafe: () => real.monotonicTimeNanosUnsafe() + skippedNanos
  })
  const directory = yield* TemporaryDirectory.make("cache")
  const inRegistry = Effect.provideService(Metric.MetricRegistry, new Map())
  const watched: Array<Watched> = []
  const node = yield* DatabaseNode.served({ directory, beginSealed: false }).pipe(
    Layer.provide([
      SharedLogMemory.layer({ database, log: "log" }),
      kek(),
      Node.ownEndpoint(Effect.undefined),
      Logger.layer([])
    ]),
    Layer.build,
    inRegistry,
    Effect.provideService(Clock.Clock, clock),
    Effect.provideService(CacheWatch, (store) => void watched.push(store))
  )
  const { flush, stage } = Context.get(node, StateStore)
  yield* flush
  /** Lets the time pass within one turn of the event loop, in which no write can end. */
  const reportsAfter = (seconds: number) => {
    skippedNanos += BigInt(seconds * 1e9)
    const { offer } = Effect.runSync(SeatNotice.of(node))
    const waitSeconds = Effect.runSync(inRegistry(valueOf("sealog_disk_wait_seconds")))
    return [Context.get(node, NodeStatus).read().isDiskStuck, offer?.isDamaged, waitSeconds >= 10]
  }
  return {
    database,
    flush,
    lead: Context.get(node, SharedLead),
    reportsAfter,
    stage,
    watched,
    write: Effect.provideContext(put("a", "1"), node)
  }
})

const sound = [undefined, undefined, false]
const stuck = [true, true, true]

it.live(
  "a holder is stuck, and offers its seat, while a write to its cache has waited for 10 s",
  () =>
    Effect.gen(function* () {
      const { flush, reportsAfter, write } = yield* setUp
      yield* write
      const flushing = Effect.runFork(flush)
      expect([reportsAfter(1), reportsAfter(9)]).toEqual([sound, stuck])
      yield* Fiber.join(flushing)
      expect(reportsAfter(60)).toEqual(sound)
    })
)

it.live(
  "a holder is stuck too if the write belongs to a staged state, as in a restore or a scrub",
  () =>
    Effect.gen(function* () {
      const { reportsAfter, stage, watched } = yield* setUp
      const staging = yield* stage
      const rows = [{ table: "kv", key: Buffer.from("a"), value: Buffer.alloc(64) }] as const
      yield* staging.write(rows)
      const completing = Effect.runFork(staging.complete)
      // The write starts in a microtask, and ends in a later turn of the event loop.
      yield* Effect.promise(async () => {})
      expect(reportsAfter(10)).toEqual(stuck)
      expect(watched[0]?.writeWaitMillis?.(), "an opening sees it too").toBeGreaterThanOrEqual(
        10_000
      )
      yield* Fiber.join(completing)
      expect(reportsAfter(60)).toEqual(sound)
    })
)

it.live("a holder is not stuck while its writes wait for the database", () =>
  Effect.gen(function* () {
    const { database, lead, reportsAfter, write } = yield* setUp
    database.fallSilent()
    yield* Effect.forkChild(write, { startImmediately: true })
    yield* Effect.repeat(Effect.yieldNow, { until: () => lead.waitMillis() > 0 })
    expect(reportsAfter(60)).toEqual(sound)
    database.answerAgain()
  })
)
