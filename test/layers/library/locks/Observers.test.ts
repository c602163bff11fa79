/** SPEC §23: an observer of an election sees every leader, and reads the line only if it must. */
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import { LeaseId } from "../../../../src/domain/Ids.ts"
import { Elections, KvStore, Leases, SealogLocks, Watch } from "../../../../src/index.ts"
import * as LockQueue from "../../../../src/layers/library/locks/LockQueue.ts"
import { settled } from "../../../support/Fibers.ts"
import { quietNode } from "../../../support/QuietNode.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const idOf = (at: number): string => at.toString(16).padStart(32, "0")
const placeOf = (at: number): Uint8Array => Buffer.from(`boss/${idOf(at)}`)
const value = Buffer.from("me")

const grant = (at: number) =>
  Leases.use((leases) => leases.grant({ leaseId: LeaseId.make(idOf(at)), ttlMillis: 3_600_000 }))

/** The model reads the line after every change. */
const model = (elections: Elections["Service"], watch: Watch["Service"]) =>
  watch.changes({ span: LockQueue.spanOf("boss"), marks: true }).pipe(
    Stream.mapEffect(() => elections.leader("boss")),
    Stream.changesWith((a, b) => a?.fencing === b?.fencing)
  )

/** Starts an observer, whose watch delivers only while `isDelivering` is open. */
const observer = Effect.fnUntraced(function* (
  leadersOf: typeof model = (elections) => elections.leaders("boss") as ReturnType<typeof model>
) {
  const [store, ownWatch] = [yield* KvStore, yield* Watch]
  const isDelivering = yield* Latch.make(true)
  const state = { isDelivering, readCount: 0, fencings: [] as Array<number | undefined> }
  const range: typeof store.range = (query) => {
    state.readCount += 1
    return store.range(query)
  }
  const watch = Watch.of({
    ...ownWatch,
    changes: (options) => Stream.tap(ownWatch.changes(options), () => isDelivering.await)
  })
  const context = yield* Layer.build(Layer.fresh(SealogLocks.elections())).pipe(
    Effect.provideService(KvStore, { ...store, range }),
    Effect.provideService(Watch, watch)
  )
  yield* Stream.runForEach(leadersOf(Context.get(context, Elections), watch), (leader) =>
    Effect.sync(() => state.fencings.push(leader?.fencing))
  ).pipe(Effect.forkScoped)
  yield* Effect.repeat(settled, { until: () => state.fencings.length > 0 })
  return state
})

it.live("an observer reads nothing for the changes behind the leader, or beside the line", () =>
  Effect.gen(function* () {
    const store = yield* KvStore
    const { leaseId: lease } = yield* grant(0)
    const settings = Buffer.from("boss/settings")
    yield* store.put(settings, value)
    const first = yield* store.put(placeOf(0), value, { lease })
    const second = yield* store.put(placeOf(1), value, { lease })
    const state = yield* observer()
    for (let at = 2; at < 20; at++) {
      yield* store.put(placeOf(at), value, { lease })
      yield* store.put(settings, value)
      if (at % 2 === 0) yield* store.delete(placeOf(at))
      yield* settled
    }
    yield* store.delete(placeOf(0))
    yield* Effect.repeat(settled, { until: () => state.fencings.length > 1 })
    expect(state).toMatchObject({ readCount: 2, fencings: [first.revision, second.revision] })
  }).pipe(Effect.provide(quietNode()))
)

it.live("an observer that has fallen behind catches up with one read", () =>
  Effect.gen(function* () {
    const store = yield* KvStore
    const { leaseId: lease } = yield* grant(0)
    const state = yield* observer()
    yield* state.isDelivering.close
    for (let at = 0; at < 10; at++) {
      yield* store.put(placeOf(at), value, { lease })
      yield* store.delete(placeOf(at))
    }
    const { revision } = yield* store.put(placeOf(0), value, { lease })
    yield* state.isDelivering.open
    yield* Effect.repeat(settled, { until: () => state.fencings.length > 1 })
    expect(state).toMatchObject({ readCount: 2, fencings: [undefined, revision] })
  }).pipe(Effect.provide(quietNode()))
)

it.live.each([1, 2, 3])("an observer sees the same leaders as the model, with seed %i", (seed) =>
  Effect.gen(function* () {
    const [store, leases] = [yield* KvStore, yield* Leases]
    const { below } = seededNumbers(seed)
    const place = () => placeOf(below(4))
    const join = (key: Uint8Array) =>
      Effect.flatMap(grant(below(3)), ({ leaseId }) => store.put(key, value, { lease: leaseId }))
    const joinTogether = (at: number) =>
      Effect.flatMap(grant(below(3)), ({ leaseId: lease }) =>
        store.txn({
          compares: [],
          onSuccess: [at, at + 1].map((id) => ({ _tag: "Put", key: placeOf(id), value, lease })),
          onFailure: []
        })
      )
    const steps: ReadonlyArray<() => Effect.Effect<unknown, unknown, Leases>> = [
      () => join(place()),
      () => join(place()),
      () => joinTogether(below(3)),
      () => join(Buffer.from(`boss/other/${idOf(0)}`)),
      // A key without a lease keeps its create revision, and can return to the line ahead of the leader.
      () => store.put(place(), value),
      () => store.delete(place()),
      () => leases.revoke(LeaseId.make(idOf(below(3))))
    ]
    const both = [yield* observer(), yield* observer(model)] as const
    for (let round = 0; round < 150; round++) {
      for (const { isDelivering } of both) yield* isDelivering.close
      const stepCount = below(4) === 0 ? 4 : 1
      for (let at = 0; at < stepCount; at++) yield* steps[below(steps.length)]!()
      for (const { isDelivering } of both) yield* isDelivering.open
      yield* settled
    }
    const [actual, expected] = both
    expect(expected.fencings.length).toBeGreaterThan(20)
    expect(actual.fencings).toEqual(expected.fencings)
    expect(actual.readCount).toBeLessThan(expected.readCount)
  }).pipe(Effect.provide(quietNode()))
)
