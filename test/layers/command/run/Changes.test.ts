/** When `sealog run --watch` reads again, and what it reports, in virtual time. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Queue from "effect/Queue"
import * as TestClock from "effect/testing/TestClock"
import * as Changes from "../../../../src/layers/command/run/Changes.ts"

const failureOf = (_tag: string): Changes.Failure => ({ _tag, message: _tag })

/** Follows two prefixes. The test controls the second watch and the readings. */
const following = Effect.gen(function* () {
  const events = yield* Queue.bounded<Changes.Failure | "change">(8)
  const state = {
    watchFailure: undefined as string | undefined,
    readingFailure: undefined as string | undefined,
    duringReading: Effect.void as Effect.Effect<unknown>,
    starts: 0,
    readings: 0,
    reports: [] as Array<string>
  }
  const watch = Effect.fnUntraced(function* (onResponse: Effect.Effect<void>) {
    state.starts++
    if (state.watchFailure !== undefined) {
      yield* Effect.sleep("2 seconds")
      return yield* Effect.fail(failureOf(state.watchFailure))
    }
    for (;;) {
      yield* onResponse
      const event = yield* Queue.take(events)
      if (event !== "change") return yield* Effect.fail(event)
    }
  })
  yield* Effect.forkScoped(
    Changes.follow({
      watches: [(onResponse) => Effect.andThen(onResponse, Effect.never), watch],
      reading: Effect.suspend(() => {
        if (state.readingFailure !== undefined) return Effect.fail(failureOf(state.readingFailure))
        state.readings++
        return Effect.asVoid(state.duringReading)
      }),
      report: ({ _tag }) => Effect.sync(() => void state.reports.push(_tag))
    })
  )
  yield* TestClock.adjust("1 minute")
  const change = Queue.offer(events, "change")
  const fail = (tag: string) => Queue.offer(events, failureOf(tag))
  const changeFor = (seconds: number) =>
    Effect.replicateEffect(Effect.andThen(change, TestClock.adjust(500)), 2 * seconds)
  return { state, change, changeFor, fail }
})

it.effect("the start of the watches causes one reading, and so does a burst", () =>
  Effect.gen(function* () {
    const { changeFor, state } = yield* following
    expect(state.readings).toBe(1)
    yield* changeFor(5)
    yield* TestClock.adjust("1 minute")
    expect(state.readings).toBe(2)
  })
)

it.effect("changes that never end are read every ten seconds", () =>
  Effect.gen(function* () {
    const { changeFor, state } = yield* following
    yield* changeFor(35)
    expect(state.readings).toBe(4)
  })
)

it.effect("a change during a reading causes another reading", () =>
  Effect.gen(function* () {
    const { change, state } = yield* following
    state.duringReading = Effect.suspend(() =>
      state.readings === 2 ? Effect.andThen(change, Effect.sleep(100)) : Effect.void
    )
    yield* change
    yield* TestClock.adjust("1 minute")
    expect(state.readings).toBe(3)
  })
)

it.effect.each(["Compacted", "NotLeader"])("%s causes a new watch and a reading, silently", (tag) =>
  Effect.gen(function* () {
    const { fail, state } = yield* following
    yield* fail(tag)
    yield* TestClock.adjust("1 minute")
    expect(state).toMatchObject({ starts: 2, readings: 2, reports: [] })
  })
)

it.effect("an outage and a refusal are reported once each, and a reading follows them", () =>
  Effect.gen(function* () {
    const { fail, state } = yield* following
    yield* fail("ConnectionLost")
    for (const tag of ["EndpointUnreachable", "NotLeader", "AccessDenied", "NotLeader"]) {
      state.watchFailure = tag
      yield* TestClock.adjust("5 minutes")
    }
    expect(state).toMatchObject({ readings: 1, reports: ["EndpointUnreachable", "AccessDenied"] })
    expect(state.starts).toBeLessThan(120)
    state.watchFailure = undefined
    yield* TestClock.adjust("1 minute")
    expect(state.readings).toBe(2)
    state.watchFailure = "NotLeader"
    yield* fail("ConnectionLost")
    yield* TestClock.adjust("1 minute")
    expect(state.reports).toHaveLength(3)
  })
)

it.effect("a failed reading is tried again without a further change", () =>
  Effect.gen(function* () {
    const { change, state } = yield* following
    state.readingFailure = "PrefixNotRead"
    yield* change
    yield* TestClock.adjust("1 minute")
    state.readingFailure = undefined
    yield* TestClock.adjust("1 minute")
    expect(state).toMatchObject({ readings: 2, reports: ["PrefixNotRead"] })
  })
)
