/**
 * An exception in a program's callback is logged as an error, and harms no other call. Once a call has ended,
 * Sealog no longer catches the exceptions of its caller.
 */
import { describe, expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { RateLimiterStore } from "effect/persistence/RateLimiter"
import * as Scheduler from "effect/Scheduler"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import { SealogClient } from "../../../../src/client.ts"
import {
  Elections,
  EncryptionAdmin,
  KekProviderNone,
  Kv,
  KvOperation,
  KvSpan,
  KvValues,
  LeaseId,
  Leases,
  Locks,
  Member,
  MemoryCluster,
  NodeName,
  NodeProcedures,
  runProcedure,
  SealogLeases,
  SealogLocks,
  SealogRateLimiterStore,
  SealogWatch,
  Watch
} from "../../../../src/index.ts"
import * as CallerGuard from "../../../../src/layers/base/calls/CallerGuard.ts"
import { servedNode } from "../../../support/ServedNode.ts"

const node = Layer.suspend(() =>
  Member.layerKvMemory({ cluster: new MemoryCluster(["n1"]), nodeName: NodeName.make("n1") })
).pipe(Layer.provide(KekProviderNone.layer))

const client = Layer.unwrap(
  Effect.map(servedNode, ({ address }) => SealogClient.layer({ endpoints: [address] }))
)

const unknownLease = LeaseId.make("1".repeat(32))

const calls = {
  put: Kv.put("a", "1"),
  get: Kv.get("a"),
  range: Kv.count(),
  txn: Kv.txn({ onSuccess: [KvOperation.get("a"), KvOperation.put("b", "1")] }),
  modify: Effect.flatMap(KvValues.make({ prefix: "c/", value: Schema.String }), (view) =>
    view.upsert("c", () => "1")
  ),
  lease: Effect.flatMap(LeaseId.random, (leaseId) =>
    Leases.use(({ grant }) => grant({ leaseId, ttlMillis: 60_000 }))
  ),
  watch: Watch.use(({ changes }) => Stream.runHead(changes({ span: KvSpan.key("tick") }))),
  subscription: Effect.scoped(
    Effect.flatMap(SealogWatch.subscribe({ span: KvSpan.key("tick") }), ({ changes }) =>
      Stream.runHead(changes)
    )
  ),
  lock: SealogLocks.withLock(Effect.void, "lock"),
  "lock if available": SealogLocks.withLockIfAvailable(Effect.void, "lock"),
  "put under a lock": SealogLocks.withLock(Kv.put("a", "1"), "lock"),
  "scoped lock": Effect.scoped(Locks.use(({ take }) => take("lock"))),
  "scoped lease": Effect.scoped(SealogLeases.keep("1 minute")),
  campaign: Elections.use(({ campaign }) => campaign("chief", "me", () => Effect.void)),
  "search for a leader": Elections.use(({ leaders }) => Stream.runHead(leaders("chief"))),
  "concurrent puts": Effect.all([Kv.put("a", "1"), Kv.put("b", "1")], { concurrency: 2 }),
  "failing call": Effect.flip(Leases.use(({ keepAlive }) => keepAlive(unknownLease))),
  limit: RateLimiterStore.use(({ fixedWindow }) =>
    fixedWindow({ key: "limit", tokens: 1, refillRate: Duration.seconds(1), limit: undefined })
  )
}

const withHelpers = <A, E>(services: Layer.Layer<A, E>) =>
  Layer.mergeAll(SealogLocks.layer(), SealogLocks.elections(), SealogRateLimiterStore.layer()).pipe(
    Layer.provideMerge(services)
  )

const tick = Effect.forkScoped(Effect.forever(Effect.delay(Kv.put("tick", ""), 5)))

const targets = [
  // A node reports its status without a wait.
  ["a node", node, { ...calls, procedure: runProcedure(NodeProcedures.checkCluster()) }],
  ["a client", client, { ...calls, status: EncryptionAdmin.status }]
] as const

describe.each(targets)("an exception in the callback of a call to %s", (_, services, kinds) => {
  it.live.each(Object.entries(kinds))("is logged, and harms no other %s", ([, call]) => {
    const errors: Array<unknown> = []
    const logger = Logger.make(({ cause, logLevel }) => {
      if (logLevel === "Error") errors.push(Cause.squash(cause))
    })
    const bug = new Error("headers already sent")
    return Effect.gen(function* () {
      const runCallback = Effect.runCallbackWith(yield* Effect.context<never>())
      yield* tick
      let thrownCount = 0
      const run = (at: number) =>
        new Promise<boolean>((resolve) => {
          // A call that ends at once throws to the program itself.
          let isLater = false
          runCallback(call as Effect.Effect<unknown>, {
            onExit: (exit) => {
              resolve(Exit.isSuccess(exit))
              if (at % 2 === 1 || !isLater) return
              thrownCount += 1
              throw bug
            }
          })
          isLater = true
        })
      const results = yield* Effect.promise(() => Promise.all([0, 1, 2, 3].map(run)))
      expect(results).toEqual([true, true, true, true])
      yield* Kv.put("after", "1")
      expect([thrownCount, errors]).toEqual([2, [bug, bug]])
    }).pipe(Effect.provide(Layer.provideMerge(withHelpers(services), Logger.layer([logger]))))
  })
})

type Job = (ownWork: Effect.Effect<void>) => Effect.Effect<unknown, unknown, unknown>

/** Starts a job whose `onExit` throws. The returned function ends the job's own work synchronously. */
const startJob = Effect.fnUntraced(function* (job: Job) {
  const runCallback = Effect.runCallbackWith(yield* Effect.context<unknown>())
  const onExit = () => {
    throw new Error("the job failed")
  }
  return yield* Effect.callback<() => void>((started) => {
    const ownWork = Effect.callback<void>((resume) => {
      setImmediate(
        started,
        Effect.succeed(() => resume(Effect.void))
      )
    })
    runCallback(job(ownWork), { onExit })
  })
})

const neverChanges = Watch.use(({ changes }) => Stream.runDrain(changes({ span: KvSpan.key("x") })))

/** In these jobs, the job's own work does not simply follow a call. */
const jobs: Record<string, Job> = {
  "runs under a lock": (work) => SealogLocks.withLock(work, "lock"),
  "runs under a free lock": (work) => SealogLocks.withLockIfAvailable(work, "lock"),
  "runs as a leader": (work) =>
    Elections.use(({ campaign }) => campaign("chief", "me", () => work)),
  "holds a scoped lock": (work) =>
    Effect.scoped(
      Effect.andThen(
        Locks.use(({ take }) => take("lock")),
        work
      )
    ),
  "follows a call that timed out": (work) =>
    Effect.andThen(Effect.timeoutOption(neverChanges, 5), work),
  "cleans up after an interrupted call": (work) =>
    Effect.withFiber((fiber) => {
      setImmediate(() => fiber.interruptUnsafe())
      return Effect.ensuring(Effect.andThen(calls.put, neverChanges), work)
    })
}

describe.each(targets)("a failed job that has called %s throws its error", (_, services, kinds) => {
  const expectThrow = (job: Job) =>
    Effect.gen(function* () {
      yield* tick
      expect(yield* startJob(job)).toThrow("the job failed")
    }).pipe(Effect.provide(withHelpers(services)))

  it.live.each(Object.entries(kinds))("after this call: %s", ([, call]) =>
    expectThrow((work) => Effect.andThen(call, work))
  )
  it.live.each(Object.entries(jobs))("if its work %s", ([, job]) => expectThrow(job))
})

describe("the guard", () => {
  it.live("stays after an inner call has ended, until the outer call ends", () =>
    Effect.gen(function* () {
      const inner = CallerGuard.ofEffect(Effect.yieldNow)
      const endWork = yield* startJob((work) => CallerGuard.ofEffect(Effect.andThen(inner, work)))
      expect(endWork).not.toThrow()
    }).pipe(Effect.provide(Logger.layer([])))
  )

  it.live("covers the closing of a stream", () =>
    Effect.gen(function* () {
      const endWork = yield* startJob((work) =>
        Stream.runHead(CallerGuard.ofStream(Stream.ensuring(Stream.make(1, 2), work)))
      )
      expect(endWork).not.toThrow()
    }).pipe(Effect.provide(Logger.layer([])))
  )

  it.live("ends with a call that is interrupted at any of its first steps", () =>
    Effect.gen(function* () {
      for (let stepCount = 1; stepCount < 10; stepCount++) {
        let remaining = Number.POSITIVE_INFINITY
        const scheduler = new Scheduler.MixedScheduler()
        scheduler.shouldYield = (fiber) => {
          if (--remaining !== 0) return false
          fiber.interruptUnsafe()
          return true
        }
        const call = Effect.suspend(() => {
          remaining = stepCount
          return Effect.forever(CallerGuard.ofEffect(Effect.yieldNow))
        })
        const endWork = yield* startJob((work) =>
          Effect.provideService(Effect.ensuring(call, work), Scheduler.Scheduler, scheduler)
        )
        expect(endWork, `step ${stepCount}`).toThrow("the job failed")
      }
    })
  )
})
