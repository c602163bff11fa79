/**
 * SPEC §9: which failures a node retries for its callers. A request is never reported as rejected while an
 * earlier attempt may have been applied.
 */
import { assert, describe, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import {
  CutoverInFlight,
  RotationOutcomeUnknown
} from "../../../../src/domain/encryption/Errors.ts"
import {
  LeaderLost,
  LeaderNotReady,
  NodeStopped,
  NotLeader,
  ProposalSuperseded,
  ProposalTimedOut,
  SpaceLow
} from "../../../../src/domain/replication/engine/Errors.ts"
import * as QuiescenceBarrierLive from "../../../../src/layers/encryption/cutover/QuiescenceBarrierLive.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as RetryPolicies from "../../../../src/layers/server/forwarding/RetryPolicies.ts"
import { QuiescenceBarrier } from "../../../../src/services/encryption/QuiescenceBarrier.ts"
import { settled, start } from "../../../support/Fibers.ts"

const timeoutMillis = 1_000
const services = Layer.mergeAll(
  NodeConfigLive.layer({ proposalTimeoutMillis: timeoutMillis }),
  QuiescenceBarrierLive.layer
)

/** A request that fails while `isRefusing` is set, and counts its attempts. */
const request = <E>(refusal: E) => {
  const state = { isRefusing: true, attempts: 0 }
  const effect = Effect.suspend(() => {
    state.attempts += 1
    return state.isRefusing ? Effect.fail(refusal) : Effect.succeed("done")
  })
  return { state, effect }
}

describe("a request whose retry is late reports", () => {
  const late = new NotLeader({ leader: undefined, isLate: true, detail: "too busy" })
  const [held, lost] = [new CutoverInFlight({}), new LeaderLost({ leader: 1, cause: "cut" })]
  /** Returns attempts that end with `first` after `millis`, and then with `late` after `retryMillis`. */
  const attempts = <E>(first: E, millis: number, retryMillis = timeoutMillis - millis) => {
    let count = 0
    return Effect.suspend(() =>
      count++ === 0
        ? Effect.as(Effect.sleep(millis), first as E | NotLeader)
        : Effect.as(Effect.sleep(retryMillis), late)
    )
  }
  const ended = Effect.fnUntraced(function* <A, E>(request: Effect.Effect<A, E>) {
    const fiber = yield* start(request)
    for (let step = 0; step < 12; step++)
      yield* Effect.andThen(TestClock.adjust(timeoutMillis / 10), settled)
    return yield* Fiber.join(fiber)
  })

  it.effect.each([
    { what: "the refusal that used its time", millis: 900, expected: held },
    { what: "the lateness, if the retry used its time", millis: 100, expected: late },
    { what: "the lateness, if most time remains", millis: 100, retryMillis: 0, expected: late },
    { what: "the lateness, if some time remains", millis: 600, retryMillis: 0, expected: late }
  ])("$what", ({ expected, millis, retryMillis }) =>
    Effect.gen(function* () {
      const { duringCutover, eachDuringCutover } = yield* RetryPolicies.make
      const single = duringCutover(Effect.flip(attempts(held, millis, retryMillis)))
      assert.strictEqual(yield* ended(Effect.flip(single)), expected)
      const attempt = attempts(held, millis, retryMillis)
      const frame = eachDuringCutover([1], () => Effect.map(attempt, (answer) => [answer]))
      assert.strictEqual((yield* ended(frame))[0], expected)
    }).pipe(Effect.provide(services))
  )

  it.effect("an unknown outcome, if an attempt may have been applied", () =>
    Effect.gen(function* () {
      const { untilKnown } = yield* RetryPolicies.make
      const retries = Effect.flip(attempts(held, 900))
      const errors: Array<Effect.Effect<never, unknown>> = [Effect.fail(lost)]
      const request = untilKnown(Effect.suspend(() => errors.shift() ?? retries))
      assert.strictEqual(yield* ended(Effect.flip(request)), lost)
    }).pipe(Effect.provide(services))
  )
})

describe("a node's retry policy for requests", () => {
  it.effect(
    "holds a request that was refused during a cutover, and retries it once when the quiescence barrier opens",
    () =>
      Effect.gen(function* () {
        const barrier = yield* QuiescenceBarrier
        const { duringCutover } = yield* RetryPolicies.make
        const { effect, state } = request(new CutoverInFlight({}))
        barrier.close()
        const fiber = yield* Effect.forkChild(duringCutover(effect), { startImmediately: true })
        yield* TestClock.adjust(timeoutMillis / 2)
        assert.strictEqual(state.attempts, 1)
        state.isRefusing = false
        barrier.open()
        assert.strictEqual(yield* Fiber.join(fiber), "done")
        assert.strictEqual(state.attempts, 2)
      }).pipe(Effect.provide(services))
  )

  it.effect(
    "fails a request with CutoverInFlight if the quiescence barrier is still closed at the time-out",
    () =>
      Effect.gen(function* () {
        const barrier = yield* QuiescenceBarrier
        const { duringCutover } = yield* RetryPolicies.make
        const { effect, state } = request(new CutoverInFlight({}))
        barrier.close()
        const fiber = yield* Effect.forkChild(Effect.flip(duringCutover(effect)), {
          startImmediately: true
        })
        yield* TestClock.adjust(timeoutMillis)
        assert.instanceOf(yield* Fiber.join(fiber), CutoverInFlight)
        assert.strictEqual(state.attempts, 2)
      }).pipe(Effect.provide(services))
  )

  it.effect("does not wait for the quiescence barrier to retry after another refusal", () =>
    Effect.gen(function* () {
      const barrier = yield* QuiescenceBarrier
      const { duringCutover } = yield* RetryPolicies.make
      const { effect, state } = request(new LeaderNotReady({ awaits: "noop" }))
      barrier.close()
      yield* Effect.forkChild(duringCutover(effect), { startImmediately: true })
      yield* TestClock.adjust(timeoutMillis / 2)
      assert.isAbove(state.attempts, 1)
    }).pipe(Effect.provide(services))
  )

  it.effect.each([
    new LeaderNotReady({ awaits: "noop" }),
    new NotLeader({ leader: undefined }),
    new CutoverInFlight({})
  ])(
    "pauses between retries, instead of spinning, if a request keeps being refused while the quiescence barrier is open: %s",
    (refusal) =>
      Effect.gen(function* () {
        const { duringCutover } = yield* RetryPolicies.make
        const { effect, state } = request(refusal)
        const fiber = yield* Effect.forkChild(Effect.flip(duringCutover(effect)), {
          startImmediately: true
        })
        yield* Effect.repeat(Effect.yieldNow, { times: 40 })
        assert.isUndefined(fiber.pollUnsafe(), "its turns are over, its time is not")
        yield* TestClock.adjust(timeoutMillis)
        assert.strictEqual(yield* Fiber.join(fiber), refusal)
        assert.isBelow(state.attempts, 80)
        assert.isAbove(state.attempts, 45)
      }).pipe(Effect.provide(services))
  )

  it.effect(
    "makes its first retries without a pause, so that a very short LeaderNotReady adds no delay",
    () =>
      Effect.gen(function* () {
        const { duringCutover } = yield* RetryPolicies.make
        const { effect, state } = request(new LeaderNotReady({ awaits: "noop" }))
        const turns = Effect.repeat(Effect.yieldNow, { times: 8 })
        yield* Effect.forkChild(
          Effect.andThen(
            turns,
            Effect.sync(() => {
              state.isRefusing = false
            })
          )
        )
        assert.strictEqual(yield* duringCutover(effect), "done")
        assert.strictEqual(yield* Clock.currentTimeMillis, 0)
      }).pipe(Effect.provide(services))
  )

  it.effect.each([new NotLeader({ leader: 2 }), new ProposalTimedOut({ timeoutMillis: 1 })])(
    "does not retry in `duringCutover` if another node leads or the proposal timed out: %s",
    (refusal) =>
      Effect.gen(function* () {
        const { duringCutover } = yield* RetryPolicies.make
        const { effect, state } = request(refusal)
        assert.strictEqual(yield* Effect.flip(duringCutover(effect)), refusal)
        assert.strictEqual(state.attempts, 1)
        assert.strictEqual(yield* Clock.currentTimeMillis, 0)
      }).pipe(Effect.provide(services))
  )

  const lost = new LeaderLost({ leader: 1, cause: "it went" })
  const unknown = new RotationOutcomeUnknown({ purpose: "raft", replaces: 7, cause: "covered" })
  const definite = [
    new CutoverInFlight({}),
    new LeaderNotReady({ awaits: "noop" }),
    new NotLeader({ leader: undefined }),
    new NotLeader({ leader: 2 }),
    new ProposalSuperseded({ index: 4 }),
    new SpaceLow({ freeBytes: 1, freeBytesMin: 2 }),
    new NodeStopped({ reason: "its disk is full" })
  ]
  const openFirst = [
    ...definite.flatMap((refusal) => [
      { open: lost, refusal, kind: "untilKnown" as const },
      { open: unknown, refusal, kind: "untilKnown" as const }
    ]),
    ...definite.map((refusal) => ({ open: lost, refusal, kind: "acrossLeaders" as const }))
  ]

  it.effect.each(openFirst)(
    "reports the first attempt's unknown outcome even if the retries are refused (case %#: policy $kind, first $open._tag, then $refusal._tag)",
    ({ kind, open, refusal }) =>
      Effect.gen(function* () {
        const patience = yield* RetryPolicies.make
        let attempts = 0
        const attempt = Effect.suspend(() => {
          attempts += 1
          return Effect.fail(attempts === 1 ? open : refusal)
        })
        const fiber = yield* Effect.forkChild(Effect.flip(patience[kind](attempt)), {
          startImmediately: true
        })
        yield* TestClock.adjust(timeoutMillis)
        assert.strictEqual(yield* Fiber.join(fiber), open)
        assert.isAbove(attempts, 1)
      }).pipe(Effect.provide(services))
  )

  it.effect("returns the result of a retry that succeeds after an unknown outcome", () =>
    Effect.gen(function* () {
      const { untilKnown } = yield* RetryPolicies.make
      const failures = [lost, new NotLeader({ leader: undefined })]
      const attempt = Effect.suspend(() => {
        const failure = failures.shift()
        return failure === undefined ? Effect.succeed("done") : Effect.fail(failure)
      })
      assert.strictEqual(yield* untilKnown(attempt), "done")
    }).pipe(Effect.provide(services))
  )

  it.effect("does not carry an unknown outcome over to the next request", () =>
    Effect.gen(function* () {
      const { untilKnown } = yield* RetryPolicies.make
      const refusal = new SpaceLow({ freeBytes: 1, freeBytesMin: 2 })
      const failures = [lost, refusal, refusal]
      const attempt = untilKnown(Effect.suspend(() => Effect.fail(failures.shift()!)))
      assert.strictEqual(yield* Effect.flip(attempt), lost)
      assert.strictEqual(yield* Effect.flip(attempt), refusal)
    }).pipe(Effect.provide(services))
  )

  it.effect(
    "returns CutoverInFlight at once from `duringElection`, so that a second cutover does not wait for the first",
    () =>
      Effect.gen(function* () {
        const { duringElection } = yield* RetryPolicies.make
        const { effect, state } = request(new CutoverInFlight({}))
        assert.instanceOf(yield* Effect.flip(duringElection(effect)), CutoverInFlight)
        assert.strictEqual(state.attempts, 1)
      }).pipe(Effect.provide(services))
  )
})

describe("a crowd of requests that wait for an election", () => {
  type Policies = Effect.Success<typeof RetryPolicies.make>
  type Attempt = Effect.Effect<string, NotLeader>
  const ways = {
    single: ({ untilKnown }: Policies, attempt: Attempt) => Effect.asVoid(untilKnown(attempt)),
    batch: ({ eachDuringCutover }: Policies, attempt: Attempt) =>
      Effect.asVoid(
        eachDuringCutover([0], () =>
          Effect.match(attempt, { onFailure: (refusal) => [refusal], onSuccess: () => [undefined] })
        )
      )
  }
  const count = 300
  const crowd = Effect.fnUntraced(function* (way: keyof typeof ways, attempt: Attempt) {
    const policies = yield* RetryPolicies.make
    const all = Effect.replicateEffect(Effect.result(ways[way](policies, attempt)), count, {
      concurrency: "unbounded"
    })
    return yield* Effect.forkChild(all, { startImmediately: true })
  })

  it.effect.each(["single", "batch"] as const)(
    "makes few attempts, and is served within one short pause of the election's end: %s",
    (way) =>
      Effect.gen(function* () {
        const { effect, state } = request(new NotLeader({ leader: undefined }))
        const fiber = yield* crowd(way, effect)
        yield* settled
        yield* TestClock.adjust(timeoutMillis / 2)
        assert.isBelow(state.attempts, 8 * count)
        state.isRefusing = false
        yield* TestClock.adjust(50)
        yield* settled
        assert.isDefined(fiber.pollUnsafe())
      }).pipe(Effect.provide(services))
  )

  it.effect.each([
    Effect.succeed("done"),
    Effect.fail(new NotLeader({ leader: 2 }))
  ] as ReadonlyArray<Attempt>)("needs no clock if the election ends at once (case %#)", (answer) =>
    Effect.gen(function* () {
      const { effect, state } = request(new NotLeader({ leader: undefined }))
      const fiber = yield* crowd("single", Effect.andThen(effect, answer))
      state.isRefusing = false
      assert.lengthOf(yield* Fiber.join(fiber), count)
    }).pipe(Effect.provide(services))
  )

  it.effect("is served although the requests that arrived first were interrupted", () =>
    Effect.gen(function* () {
      const { untilKnown } = yield* RetryPolicies.make
      const { effect, state } = request(new NotLeader({ leader: undefined }))
      const fibers = yield* Effect.replicateEffect(start(untilKnown(effect)), 100)
      yield* settled
      yield* Fiber.interruptAll(fibers.slice(0, 50))
      state.isRefusing = false
      yield* TestClock.adjust(timeoutMillis / 4)
      yield* settled
      assert.isTrue(fibers.every((fiber) => fiber.pollUnsafe() !== undefined))
    }).pipe(Effect.provide(services))
  )

  it.effect("fails at the time-out", () =>
    Effect.gen(function* () {
      const fiber = yield* crowd("single", Effect.fail(new NotLeader({ leader: undefined })))
      yield* settled
      yield* TestClock.adjust(timeoutMillis)
      assert.isTrue((yield* Fiber.join(fiber)).every(({ _tag }) => _tag === "Failure"))
    }).pipe(Effect.provide(services))
  )
})
