/** SPEC §23: a holder whose thread was blocked for longer than its lease learns whether it lost the lock. */
import { describe, expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as TestClock from "effect/testing/TestClock"
import { NotLeader } from "../../../src/domain/engine/Errors.ts"
import { Elections, Kv, KvStore, Locks, SealogLocks } from "../../../src/index.ts"
import { quietNode } from "../../support/QuietNode.ts"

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
  readonly work?: Work
  readonly disturb?: (read: Read) => Read
}

/** The holder's clock jumps, and no timer fires. Returns the outcome, and the options of each read. */
const play = Effect.fnUntraced(
  function* (
    way: Way,
    { blockedSeconds = 60n, disturb = (read) => read, work = Effect.void }: Story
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
        monotonicTimeNanosUnsafe: () => clock.monotonicTimeNanosUnsafe() + jumpNanos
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
const detach = Effect.flatMap(Kv.page({ limit: 1 }), ({ entries }) => Kv.put(entries[0]!.key, ""))

describe.each(Object.entries(ways))("%s", (_, way) => {
  it.effect.each<[string, Story, unknown]>([
    ["succeeds if its key is still there", {}, "done"],
    [
      "succeeds if a timer reports a loss during the read",
      { disturb: (read) => Effect.tap(read, Effect.sleep(4_000)) },
      "done"
    ],
    ["fails if its key is gone", { work: Kv.deleteRange({ prefix: "job/" }) }, lost],
    ["fails if its key has left the lease", { work: detach }, lost],
    ["fails if the read fails", { disturb: () => noLeader }, lost],
    ["fails if the read hangs", { disturb: () => Effect.never }, lost]
  ])("reads once after its lease may have ended, and %s", ([, story, outcome]) =>
    Effect.map(play(way, story), (result) => expect(result).toEqual({ outcome, reads: [{}] }))
  )

  it.effect("reads nothing if the work ends in time, or fails", () =>
    Effect.gen(function* () {
      expect(yield* play(way, { blockedSeconds: 9n })).toEqual({ outcome: "done", reads: [] })
      expect(yield* play(way, { work: Effect.fail("own") })).toEqual({ outcome: "own", reads: [] })
    })
  )
})
