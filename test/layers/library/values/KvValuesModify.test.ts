/** `KvValues` changes values without losing a concurrent write, alone and in transactions. */
import { describe, expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import {
  Kv,
  KvCompare,
  KvStore,
  KvValues,
  LeaderLost,
  LeaseId,
  Leases,
  ProposalTimedOut
} from "../../../../src/index.ts"
import { attemptsMax } from "../../../../src/layers/library/values/KvModify.ts"
import { successesMin } from "../../../../src/layers/library/values/KvSwap.ts"
import { quietNode } from "../../../support/QuietNode.ts"

type Store = KvStore["Service"]

const counters = KvValues.make({ prefix: "count/", value: Schema.Int })
/** A view on a store of its own, as another process has. */
const countersOver = (over: (store: Store) => Partial<Store>) =>
  Effect.updateService(counters, KvStore, (store) => ({ ...store, ...over(store) }))
const increment = (count = 0) => count + 1

describe("KvValues updates that are queued for the same key", () => {
  /** Three calls for one key, of which the first fails. */
  const outcomesAfter = Effect.fnUntraced(
    function* (failure: unknown, isInChange = false) {
      let count = 0
      const failFirst = Effect.suspend(() =>
        count++ === 0 ? Effect.andThen(Effect.yieldNow, Effect.fail(failure as never)) : Effect.void
      )
      const view = yield* countersOver((store) =>
        isInChange ? {} : { txn: (txn) => Effect.andThen(failFirst, store.txn(txn)) }
      )
      const call = view
        .upsert("a", (value) => Effect.as(isInChange ? failFirst : Effect.void, increment(value)))
        .pipe(Effect.catch(({ _tag }) => Effect.succeed(_tag)))
      return [...(yield* Effect.all([call, call, call], { concurrency: 3 })), yield* call]
    },
    (test) => Effect.provide(test, quietNode())
  )
  const timedOut = new ProposalTimedOut({ timeoutMillis: 1 })

  it.effect(
    "fail with NotLeader if the update ahead of them times out or gets no response from the leader",
    () =>
      Effect.gen(function* () {
        for (const failure of [timedOut, new LeaderLost({ leader: 0, cause: "no answer" })])
          expect(yield* outcomesAfter(failure)).toEqual([failure._tag, "NotLeader", "NotLeader", 1])
      })
  )

  it.effect(
    "still run if the update ahead of them fails because a new leader was elected, or fails in its own callback",
    () =>
      Effect.gen(function* () {
        const deposed = new LeaderLost({ leader: 2, cause: "member 3 is the leader now" })
        expect(yield* outcomesAfter(deposed)).toEqual(["LeaderLost", 1, 2, 3])
        expect(yield* outcomesAfter(timedOut, true)).toEqual(["ProposalTimedOut", 1, 2, 3])
      })
  )
})

describe("`modify` and `upsert` of KvValues", () => {
  it.effect(
    "write nothing if the update fails or returns an invalid value, and only upsert creates a missing key",
    () =>
      Effect.gen(function* () {
        const view = yield* counters
        expect(yield* view.modify("a", increment)).toBeUndefined()
        expect(yield* view.find("a")).toBeUndefined()
        expect([yield* view.upsert("a", increment), yield* view.modify("a", increment)]).toEqual([
          1, 2
        ])
        expect(yield* Effect.flip(view.modify("a", () => Effect.fail("no")))).toBe("no")
        expect(yield* Effect.flip(view.modify("a", () => 0.5))).toMatchObject({
          _tag: "SchemaError"
        })
        expect(yield* view.find("a")).toEqual({
          prefix: "count/",
          key: "a",
          value: 2,
          revision: 2,
          createRevision: 1
        })
      }).pipe(Effect.provide(quietNode()))
  )

  it.effect("lose no update if several processes increment the same key concurrently", () =>
    Effect.gen(function* () {
      const views = yield* Effect.replicateEffect(
        countersOver(() => ({})),
        4
      )
      const calls = views.flatMap((view) => Effect.replicate(view.upsert("a", increment), 25))
      const counts = yield* Effect.all(calls, { concurrency: "unbounded" })
      expect(counts.toSorted((a, b) => a - b)).toEqual(calls.map((_, at) => at + 1))
    }).pipe(Effect.provide(quietNode()))
  )

  it.effect("need no retry if 300 callers in one process update the same key at once", () =>
    Effect.gen(function* () {
      let attemptCount = 0
      const call = Effect.flatMap(counters, (view) => view.upsert("a", () => ++attemptCount))
      yield* Effect.replicateEffect(call, 300, { concurrency: "unbounded" })
      expect(attemptCount).toBe(300)
    }).pipe(Effect.provide(quietNode()))
  )

  it.effect(
    "ask their transaction to return the current value on a conflict only if that key had a recent conflict",
    () =>
      Effect.gen(function* () {
        const calls: Array<string> = []
        const noting = <A>(name: string, call: A) => {
          calls.push(name)
          return call
        }
        const view = yield* countersOver(({ get, txn }) => ({
          get: (key, options) => noting("get", get(key, options)),
          txn: (options) => noting(options.onFailure.length > 0 ? "both" : "swap", txn(options))
        }))
        const callsOf = (key: string, ...rivalValues: Array<number>) =>
          Effect.map(
            view.upsert(key, () =>
              Effect.as(rivalValues.length > 0 ? view.put(key, rivalValues.pop()!) : Effect.void, 1)
            ),
            () => calls.splice(0).join(" ")
          )
        expect(yield* callsOf("a", 7, 8)).toBe("get swap get both both")
        expect(yield* callsOf("a", 1)).toBe("get both both")
        expect(yield* callsOf("b")).toBe("get swap")
        for (let count = 1; count < successesMin; count++)
          expect(yield* callsOf("a")).toBe("get both")
        expect(yield* callsOf("a")).toBe("get swap")
      }).pipe(Effect.provide(quietNode()))
  )

  it.effect(
    "refuse the misspelled option `ttlMs` instead of creating a key that never expires",
    () =>
      Effect.gen(function* () {
        const options = { prefix: "count/", value: Schema.Int, keepExpiry: true, ttlMs: 5_000 }
        const { keepExpiry: _, ...ofView } = options
        const calls: ReadonlyArray<Effect.Effect<unknown, unknown, KvStore>> = [
          KvValues.make(ofView),
          (yield* counters).upsert("a", increment, options)
        ]
        for (const call of calls)
          expect(Cause.pretty(yield* Effect.flip(Effect.sandbox(call)))).toContain(
            "no option `ttlMs`"
          )
      }).pipe(Effect.provide(quietNode()))
  )

  it.effect("fail with KeyContended if every attempt conflicts with another write", () =>
    Effect.gen(function* () {
      const view = yield* counters
      const failure = yield* Effect.flip(view.upsert("a", () => Effect.as(view.put("a", 7), 8)))
      expect(failure).toMatchObject({ _tag: "KeyContended", attemptCount: attemptsMax })
      expect(yield* view.get("a")).toBe(7)
    }).pipe(Effect.provide(quietNode()))
  )

  it.effect(
    "refuse a call from inside another call's update function, instead of deadlocking",
    () =>
      Effect.gen(function* () {
        const view = yield* counters
        const cause = yield* Effect.flip(
          Effect.sandbox(view.upsert("a", () => view.upsert("a", increment)))
        )
        expect(Cause.pretty(cause)).toContain("modify and upsert cannot be nested")
        expect(yield* view.upsert("a", increment)).toBe(1)
      }).pipe(Effect.provide(quietNode()))
  )

  it.effect("do not retry a write that timed out and may have been applied", () =>
    Effect.gen(function* () {
      const timedOut = Effect.fail(new ProposalTimedOut({ timeoutMillis: 1 }))
      const view = yield* countersOver(({ txn }) => ({
        txn: (options) => Effect.andThen(txn(options), timedOut)
      }))
      expect((yield* Effect.flip(view.upsert("a", increment)))._tag).toBe("ProposalTimedOut")
      expect(yield* view.get("a")).toBe(1)
    }).pipe(Effect.provide(quietNode()))
  )
})

describe("KvValues", () => {
  it.effect(
    "attaches a key to the `lease` passed to any of its writes, so revoking the lease deletes the key",
    () =>
      Effect.gen(function* () {
        const [view, leases] = [yield* counters, yield* Leases]
        const { leaseId: lease } = yield* leases.grant({
          leaseId: yield* LeaseId.random,
          ttlMillis: 60_000
        })
        yield* view.put("a", 1, { lease })
        yield* view.modify("a", increment, { lease })
        yield* view.upsert("b", increment, { lease })
        yield* Kv.txn({ onSuccess: [view.operation.put("c", 1, { lease })] })
        const read = Effect.forEach(["a", "b", "c"], (key) => view.get(key))
        expect(yield* read).toEqual([2, 1, 1])
        yield* leases.revoke(lease)
        expect(yield* read).toEqual([undefined, undefined, undefined])
      }).pipe(Effect.provide(quietNode()))
  )

  it.effect(
    "builds comparisons and operations for Kv.txn that use its key prefix and its value schema",
    () =>
      Effect.gen(function* () {
        const view = yield* counters
        yield* view.put("a", 1)
        const found = (yield* view.find("a"))!
        const move = (value: number) =>
          Kv.txn({
            compares: [
              KvCompare.unchanged(found),
              view.compare.exists("a"),
              view.compare.missing("b")
            ],
            onSuccess: [view.operation.delete("a"), view.operation.put("b", value)]
          })
        expect((yield* Effect.flip(move(0.5)))._tag).toBe("SchemaError")
        expect([(yield* move(2)).succeeded, (yield* move(3)).succeeded]).toEqual([true, false])
        expect([yield* view.get("a"), yield* view.get("b")]).toEqual([undefined, 2])
      }).pipe(Effect.provide(quietNode()))
  )
})
