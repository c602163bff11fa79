/** SPEC §23: a caller that joins a lock's queue during an outage can leave it, and harms no other lock. */
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Scheduler from "effect/Scheduler"
import * as TestClock from "effect/testing/TestClock"
import { ProposalTimedOut } from "../../../../src/domain/replication/engine/Errors.ts"
import * as LocksLive from "../../../../src/layers/library/locks/LocksLive.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { Locks } from "../../../../src/services/library/Locks.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { Watch } from "../../../../src/services/store/Watch.ts"
import { memoryNode } from "../../../support/MemoryNode.ts"
import { ready } from "../../../support/NodeCalls.ts"

type Put = ReturnType<KvStore["Service"]["put"]>

/** `disturb` decides the outcome of each attempt to join the queue of `b`. */
const setUp = Effect.fnUntraced(function* (disturb: (put: Put) => Put) {
  const node = yield* Layer.build(memoryNode({ disk: new MemoryDisk() }))
  yield* Effect.provideContext(ready, node)
  // This node has no front, which would start the history for a waiter's watch.
  yield* Context.get(node, Watch).keep({})
  const store = Context.get(node, KvStore)
  const put: typeof store.put = (key, ...rest) =>
    Buffer.from(key).toString().startsWith("b/")
      ? disturb(store.put(key, ...rest))
      : store.put(key, ...rest)
  // A fraction of a millisecond is rounded up.
  const locks = yield* Layer.build(LocksLive.layer({ ttl: 60_000.5 })).pipe(
    Effect.provideContext(Context.add(node, KvStore, { ...store, put }))
  )
  const line = store.range({ span: { _tag: "Prefix", prefix: Buffer.from("b/") }, limit: 10 })
  const { withLock } = Context.get(locks, Locks)
  const holding = yield* Effect.forkScoped(withLock("a", () => Effect.never))
  const isHeld = store.range({ span: { _tag: "Prefix", prefix: Buffer.from("a/") }, limit: 1 })
  while ((yield* isHeld).entries.length === 0 && !holding.pollUnsafe()) yield* Effect.yieldNow
  yield* TestClock.adjust("1 second")
  return { enter: withLock("b", () => Effect.void), holding, line }
})

it.effect(
  "a caller can time out while its write to join a lock's queue is delayed, and the key is removed once that write is applied",
  () =>
    Effect.gen(function* () {
      const { enter, line } = yield* setUp(Effect.delay("30 seconds"))
      const entering = yield* Effect.forkDetach(Effect.flip(Effect.timeout(enter, 500)))
      yield* TestClock.adjust("1 second")
      expect(entering.pollUnsafe()).toMatchObject({ value: { _tag: "TimeoutError" } })
      yield* TestClock.adjust("30 seconds")
      // Three revisions: the place of `a`, the place of `b`, and its removal.
      expect(yield* line).toMatchObject({ entries: [], revision: 3 })
    })
)

it.effect(
  "if the write to join a lock's queue times out, the program removes the key once it is written, and keeps its other locks until 64 more writes time out",
  () =>
    Effect.gen(function* () {
      const timedOut = Effect.fail(new ProposalTimedOut({ timeoutMillis: 1 }))
      const { enter, holding, line } = yield* setUp((put) =>
        Effect.andThen(Effect.forkDetach(Effect.delay(put, "30 seconds")), timedOut)
      )
      expect(yield* Effect.flip(enter)).toBeInstanceOf(ProposalTimedOut)
      yield* TestClock.adjust("35 seconds")
      expect(holding.pollUnsafe()).toBeUndefined()
      expect(yield* line).toMatchObject({ entries: [], revision: 3 })
      // With too many places of unknown outcome, the program gives up the lease.
      for (let count = 0; count < 64; count++) yield* Effect.ignore(enter)
      expect(yield* Effect.flip(Fiber.join(holding))).toMatchObject({ _tag: "LockLost" })
    })
)

it.effect.each([3, 4, 5, 7])(
  "a lock attempt that is interrupted at any step does not block the next caller, if fibers yield after %i operations",
  (count) =>
    Effect.gen(function* () {
      const { enter } = yield* setUp((put) => put)
      const preempted = Effect.provideService(enter, Scheduler.MaxOpsBeforeYield, count)
      for (let turns = 0, hasEnded = false; !hasEnded; turns++) {
        const caller = yield* Effect.forkChild(preempted)
        for (let turn = 0; turn < turns; turn++) yield* Effect.yieldNow
        hasEnded = caller.pollUnsafe() !== undefined
        yield* Fiber.interrupt(caller)
        const next = yield* Effect.forkChild(enter)
        for (let turn = 0; turn < 5_000 && !next.pollUnsafe(); turn++) yield* Effect.yieldNow
        expect(next.pollUnsafe(), `after ${turns} turns`).toMatchObject({ _tag: "Success" })
      }
    })
)
