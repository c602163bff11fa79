/** SPEC §23: how long a lease lives, as its holder sees it; on the test clock. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import { LeaseId, type Pin } from "../../../src/domain/Ids.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import * as OwnedLease from "../../../src/domain/membership/access/OwnedLease.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { RequestCaller } from "../../../src/services/server/RequestCaller.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { memoryNode } from "../../support/MemoryNode.ts"
import { entriesOf, get, ready, text } from "../../support/NodeCalls.ts"

const idOf = (value: number) => LeaseId.make(value.toString(16).padStart(32, "0"))
const leaseId = idOf(1)
const ttlMillis = 5_000

const put = (key: string, lease = leaseId) =>
  Effect.flatMap(KvStore, (store) => store.put(text(key), text("v"), { lease }))
/** In steps, as time passes. */
const pass = Effect.fnUntraced(function* (millis: number) {
  for (let passed = 0; passed < millis; passed += 250) yield* TestClock.adjust(250)
})
const isThere = (key: string) => Effect.map(get(key), (found) => found !== undefined)

describe("a lease (SPEC §23)", () => {
  it.effect("deletes all of its keys with a single log entry when it expires", () =>
    Effect.gen(function* () {
      yield* ready
      const { grant, list } = yield* Leases
      yield* grant({ leaseId, ttlMillis })
      yield* put("a")
      yield* put("b")
      yield* pass(ttlMillis - 500)
      expect(yield* isThere("a")).toBe(true)
      const before = (yield* entriesOf).length
      yield* pass(1_000)
      expect([yield* isThere("a"), yield* isThere("b")]).toEqual([false, false])
      expect(yield* list).toEqual([])
      yield* pass(10_000)
      expect((yield* entriesOf).length, "and no entry after that").toBe(before + 1)
      expect(yield* Effect.flip(put("c"))).toMatchObject({ _tag: "LeaseUnknown", leaseId })
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect("lives as long as it is renewed, and early renewals write no log entry", () =>
    Effect.gen(function* () {
      yield* ready
      const { grant, keepAlive, list } = yield* Leases
      yield* grant({ leaseId, ttlMillis })
      yield* put("a")
      const before = (yield* entriesOf).length
      const renewEvery = Effect.fnUntraced(function* (millis: number) {
        for (let times = 0; times < 10; times++) {
          yield* pass(millis)
          expect(yield* keepAlive(leaseId)).toEqual({ ttlMillis })
        }
      })
      // After a longer silence, the leader records the remaining time.
      yield* renewEvery(ttlMillis / 5)
      expect(yield* entriesOf).toHaveLength(before)
      yield* renewEvery(ttlMillis - 1_000)
      expect(yield* list).toEqual([{ leaseId, ttlMillis, keyCount: 1, remainingMillis: ttlMillis }])
      yield* pass(ttlMillis + 500)
      expect(yield* Effect.flip(keepAlive(leaseId))).toMatchObject({ _tag: "LeaseUnknown" })
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect(
    "is refused with TooManyLeases once a client has its maximum number of leases, even if they are requested concurrently",
    () =>
      Effect.gen(function* () {
        yield* ready
        const { grant, revoke } = yield* Leases
        yield* grant({ leaseId, ttlMillis })
        const leasesMax = Limits.leasesMax / 4
        const caller = { _tag: "Client", pin: "ab".repeat(32) as Pin } as const
        const ids = Array.from({ length: leasesMax + 200 }, (_, at) =>
          OwnedLease.of(caller, idOf(at))
        )
        const grantOwn = (id: LeaseId) => Effect.result(grant({ leaseId: id, ttlMillis }))
        const answers = yield* Effect.forEach(ids, grantOwn, { concurrency: "unbounded" }).pipe(
          Effect.provideService(RequestCaller, caller)
        )
        const refused = answers.flatMap((answer) =>
          answer._tag === "Failure" ? [answer.failure] : []
        )
        expect([...new Set(refused.map(({ _tag }) => _tag))]).toEqual(["TooManyLeases"])
        expect(refused).toHaveLength(200)
        expect(refused[0]).toMatchObject({ _tag: "TooManyLeases", leasesMax, isOwn: true })
        yield* grant({ leaseId: idOf(2), ttlMillis })
        yield* revoke(ids[0]!)
        const again = yield* Effect.provideService(grantOwn(ids.at(-1)!), RequestCaller, caller)
        expect(again._tag).toBe("Success")
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect(
    "does not prevent a transaction from comparing and deleting a key that is attached to it",
    () =>
      Effect.gen(function* () {
        yield* ready
        const { grant } = yield* Leases
        const { txn } = yield* KvStore
        yield* grant({ leaseId, ttlMillis })
        const { revision } = yield* put("a")
        const key = text("a")
        const compare = { key, operator: "equal", revision } as const
        const deleted = yield* txn({
          compares: [
            { _tag: "Revision", ...compare },
            { _tag: "Exists", key: text("b"), exists: false }
          ],
          onSuccess: [{ _tag: "Delete", key }],
          onFailure: []
        })
        expect([deleted.succeeded, yield* isThere("a")]).toEqual([true, false])
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect.each([
    { level: Level.newest, silentMillis: 2_000 },
    { level: Level.timedLeases - 1, silentMillis: ttlMillis - 1_000 }
  ])(
    "gets its full TTL again under a new leader if no remaining time was recorded (level $level)",
    ({ level, silentMillis }) => {
      const disk = new MemoryDisk()
      return Effect.gen(function* () {
        yield* Effect.gen(function* () {
          yield* ready
          const { grant, keepAlive } = yield* Leases
          yield* grant({ leaseId, ttlMillis })
          yield* put("a")
          yield* keepAlive(leaseId)
          yield* pass(silentMillis)
        }).pipe(Effect.provide(memoryNode({ disk, level })), Effect.scoped)
        yield* Effect.gen(function* () {
          yield* ready
          yield* pass(ttlMillis - 1_000)
          expect(yield* isThere("a")).toBe(true)
          yield* pass(1_500)
          expect(yield* isThere("a")).toBe(false)
        }).pipe(Effect.provide(memoryNode({ disk, level })), Effect.scoped)
      })
    }
  )

  it.effect("expires despite frequent leader changes, but never before its promised TTL", () => {
    const disk = new MemoryDisk()
    const termMillis = 2_000
    /** One node that leads for a while, as often as that is asked for. */
    const led = <A, E>(use: Effect.Effect<A, E, Leases | KvStore>) =>
      Effect.andThen(ready, use).pipe(Effect.provide(memoryNode({ disk })))
    return Effect.gen(function* () {
      yield* led(
        Effect.gen(function* () {
          const { grant } = yield* Leases
          yield* grant({ leaseId, ttlMillis })
          yield* put("silent")
          yield* grant({ leaseId: idOf(2), ttlMillis })
          yield* put("heard", idOf(2))
        })
      )
      let terms = 0
      const next = Effect.gen(function* () {
        yield* pass(termMillis)
        // Later than its time would be recorded: that is taken back before this is answered.
        yield* (yield* Leases).keepAlive(idOf(2))
        expect(yield* isThere("heard")).toBe(true)
        return yield* isThere("silent")
      })
      while (yield* led(next)) expect(++terms).toBeLessThan(8)
      // It had its full time, as far as its leaders were there to see.
      expect(terms * termMillis).toBeGreaterThanOrEqual(ttlMillis - termMillis)
      const whole = Effect.gen(function* () {
        yield* pass(ttlMillis - 500)
        expect(yield* isThere("heard"), "its full time under the next leader").toBe(true)
        yield* pass(1_000)
        expect(yield* isThere("heard")).toBe(false)
      })
      yield* led(whole)
    })
  })

  it.effect("gets a full TTL if it is granted again just as it expires", () =>
    Effect.gen(function* () {
      yield* ready
      const { grant, list } = yield* Leases
      yield* TestClock.adjust(100)
      yield* grant({ leaseId, ttlMillis })
      // Just before the look that would end it.
      yield* pass(ttlMillis)
      expect(yield* grant({ leaseId, ttlMillis })).toEqual({ leaseId })
      yield* pass(ttlMillis - 500)
      expect(yield* list).toHaveLength(1)
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect(
    "is unchanged by a repeated `grant` with the same id, and its keys are deleted as soon as it is revoked",
    () =>
      Effect.gen(function* () {
        yield* ready
        const { grant, list, revoke } = yield* Leases
        yield* grant({ leaseId, ttlMillis })
        yield* put("a")
        expect(yield* grant({ leaseId, ttlMillis: 90_000 })).toEqual({ leaseId })
        expect(yield* list).toMatchObject([{ ttlMillis, keyCount: 1 }])
        expect(yield* revoke(leaseId)).toEqual({ wasThere: true })
        expect(yield* revoke(leaseId)).toEqual({ wasThere: false })
        expect(yield* isThere("a")).toBe(false)
        for (const bad of [0, 999, 1.5, Number.NaN, 31 * 24 * 60 * 60_000]) {
          const refusal = yield* Effect.flip(grant({ leaseId, ttlMillis: bad }))
          expect(refusal).toMatchObject({ _tag: "LeaseTimeOutOfRange" })
        }
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )
})
