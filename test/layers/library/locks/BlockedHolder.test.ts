/** SPEC §23: a holder that was blocked or suspended for longer than its lease learns if it lost the lock. */
import { describe, expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import { NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import { Elections, Kv, KvStore, Locks, SealogLocks } from "../../../../src/index.ts"
import type { Held } from "../../../../src/services/library/Locks.ts"
import { start } from "../../../support/Fibers.ts"
import { inTime } from "../../../support/FrontedCluster.ts"
import { quietNode } from "../../../support/QuietNode.ts"
import * as WaiterKeys from "../../../support/WaiterKeys.ts"

type Work = Effect.Effect<unknown, unknown, KvStore>
type Way = (work: Work) => Effect.Effect<unknown, unknown, Elections | KvStore | Locks>
type Read = ReturnType<KvStore["Service"]["get"]>

const ways: Record<string, Way> = {
  withLock: SealogLocks.withLock("job"),
  withLockIfAvailable: SealogLocks.withLockIfAvailable("job"),
  campaign: (work) => Elections.use(({ campaign }) => campaign("job", "me", () => work)),
  take: (work) => Effect.scoped(Locks.use(({ take }) => Effect.andThen(take("job"), work)))
}

interface Story {
  readonly blockedSeconds?: bigint
  /** A suspend stops the monotonic clock, so only the wall clock jumps. */
  readonly isSuspend?: boolean
  readonly work?: Work
  readonly disturb?: (read: Read) => Read
}

/** The holder's clock jumps, and no timer fires. Returns the outcome, and the options of each read. */
const play = Effect.fnUntraced(
  function* (
    way: Way,
    { blockedSeconds = 60n, disturb = (read) => read, isSuspend = false, work = Effect.void }: Story
  ) {
    const [clock, store] = [yield* Clock.Clock, yield* KvStore]
    let jumpNanos = 0n
    const block = Effect.sync(() => {
      jumpNanos = blockedSeconds * 10n ** 9n
    })
    const reads: Array<unknown> = []
    const holder = yield* way(Effect.andThen(block, work)).pipe(
      Effect.provide([SealogLocks.layer(), SealogLocks.elections(), Logger.layer([])]),
      Effect.provideService(KvStore, {
        ...store,
        get: (key, options) => {
          reads.push({ ...options })
          return disturb(store.get(key, options))
        }
      }),
      Effect.provideService(Clock.Clock, {
        ...clock,
        currentTimeMillisUnsafe: () => clock.currentTimeMillisUnsafe() + Number(jumpNanos) / 1e6,
        monotonicTimeNanosUnsafe: () =>
          clock.monotonicTimeNanosUnsafe() + (isSuspend ? 0n : jumpNanos)
      }),
      Effect.forkChild
    )
    while (reads.length === 0 && !holder.pollUnsafe()) yield* Effect.yieldNow
    for (let step = 0; step < 10 && !holder.pollUnsafe(); step++)
      yield* TestClock.adjust("1 second")
    const exit = yield* Fiber.await(holder)
    return { outcome: Exit.isSuccess(exit) ? "done" : String(Cause.squash(exit.cause)), reads }
  },
  Effect.provide(Layer.suspend(quietNode))
)

const lost = expect.stringMatching(/^LockLost.*may have completed.*`lockTtl`/)
const noLeader = Effect.fail(new NotLeader({ leader: undefined }))
const detach = Effect.flatMap(WaiterKeys.under("job/"), ([key]) => Kv.put(key!, ""))

describe.each(Object.entries(ways))("%s", (_, way) => {
  it.effect.each<[string, Story, unknown]>([
    ["succeeds if its key is still there", {}, "done"],
    [
      "succeeds if a timer reports a loss during the read",
      { disturb: (read) => Effect.tap(read, Effect.sleep(4_000)) },
      "done"
    ],
    ["fails if its key is gone", { work: WaiterKeys.remove("job/") }, lost],
    ["fails if its key has left the lease", { work: detach }, lost],
    ["fails if the read fails", { disturb: () => noLeader }, lost],
    ["fails if the read hangs", { disturb: () => Effect.never }, lost]
  ])("reads once after its lease may have ended, and %s", ([, story, outcome]) =>
    Effect.gen(function* () {
      expect(yield* play(way, story)).toEqual({ outcome, reads: [{}] })
      expect(yield* play(way, { ...story, isSuspend: true })).toEqual({ outcome, reads: [{}] })
    })
  )

  it.effect("reads nothing if the work ends in time, or fails", () =>
    Effect.gen(function* () {
      expect(yield* play(way, { blockedSeconds: 9n })).toEqual({ outcome: "done", reads: [] })
      for (const blockedSeconds of [9n, -3_600n]) {
        const result = yield* play(way, { blockedSeconds, isSuspend: true })
        expect(result).toEqual({ outcome: "done", reads: [] })
      }
      expect(yield* play(way, { work: Effect.fail("own") })).toEqual({ outcome: "own", reads: [] })
    })
  )
})

/** Builds locks whose wall clock the test can set forward. `readCount` counts their gets. */
const withWallClock = Effect.fnUntraced(function* () {
  const [clock, store] = [yield* Clock.Clock, yield* KvStore]
  const state = { jumpMillis: 0, readCount: 0 }
  const currentTimeMillisUnsafe = () => clock.currentTimeMillisUnsafe() + state.jumpMillis
  const get: typeof store.get = (key) => {
    state.readCount += 1
    return store.get(key)
  }
  const context = yield* Layer.build(SealogLocks.layer()).pipe(
    Effect.provideService(KvStore, { ...store, get })
  )
  const { withLock } = Context.get(context, Locks)
  const run = <A, E, R>(use: (held: Held) => Effect.Effect<A, E, R>) =>
    Effect.provideService(withLock("job", use), Clock.Clock, { ...clock, currentTimeMillisUnsafe })
  return { run, state }
})

it.effect("a jump of the wall clock interrupts no work, and costs no read after a renewal", () =>
  Effect.gen(function* () {
    const { run, state } = yield* withWallClock()
    const work = Effect.suspend(() => {
      state.jumpMillis = 3_600_000
      return Effect.as(Effect.sleep("30 seconds"), "done")
    })
    expect(yield* inTime(run(() => work))).toBe("done")
    expect(state.readCount).toBe(0)
  }).pipe(Effect.scoped, Effect.provide(quietNode()))
)

it.effect("after a suspend, a waiter does not take over a lock that its program has lost", () =>
  Effect.gen(function* () {
    const { run, state } = yield* withWallClock()
    const suspend = Effect.gen(function* () {
      yield* Effect.sleep("1 second")
      state.jumpMillis = 60_000
      return yield* WaiterKeys.remove("job/")
    })
    const holder = yield* start(Effect.flip(run(() => Effect.andThen(suspend, Effect.fail("own")))))
    const fencing = yield* inTime(run((held) => Effect.succeed(held.fencing)))
    expect(yield* Fiber.join(holder)).toBe("own")
    // The two places have the revisions 1 and 2, so the waiter has joined the line again.
    expect(fencing).toBeGreaterThan(2)
  }).pipe(Effect.scoped, Effect.provide(quietNode()))
)
