/** Sealog's stores for `RateLimiter` and `CircuitBreaker` behave like Effect's memory stores. */
import { describe, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as CircuitBreaker from "effect/persistence/CircuitBreaker"
import * as RateLimiter from "effect/persistence/RateLimiter"
import * as Result from "effect/Result"
import * as SealogClient from "../../../../src/layers/client/SealogClient.ts"
import * as SealogCircuitBreakerStore from "../../../../src/layers/library/values/SealogCircuitBreakerStore.ts"
import * as SealogRateLimiterStore from "../../../../src/layers/library/values/SealogRateLimiterStore.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import * as Contract from "../../../contracts/LimitStores.ts"
import { clockAt, hookedNode, inProgram, serviceOf } from "../../../support/LimitPrograms.ts"
import { type SeededNumbers, seededNumbers } from "../../../support/SeededNumbers.ts"
import { servedNode } from "../../../support/ServedNode.ts"

const { CircuitBreakerStore } = CircuitBreaker
const { RateLimiterStore } = RateLimiter

const effectStores = (idleTimeToLive?: Duration.Input) =>
  Effect.all({
    limits: serviceOf(RateLimiterStore, RateLimiter.layerStoreMemory),
    circuits: serviceOf(CircuitBreakerStore, CircuitBreaker.layerStoreMemory({ idleTimeToLive }))
  })

/** A probe in memory never lapses, so the lease here outlasts every test. */
const sealogStores = (idleTimeToLive?: Duration.Input) =>
  Effect.all({
    limits: serviceOf(RateLimiterStore, SealogRateLimiterStore.layer()),
    circuits: serviceOf(
      CircuitBreakerStore,
      SealogCircuitBreakerStore.layer({ idleTimeToLive, probeLease: "1000 days" })
    )
  })

const inMemory: Contract.Programs = (clock) =>
  Effect.provideService(effectStores(), Clock.Clock, clock).pipe(
    Effect.map((stores) => [stores, stores] as const)
  )

const onNode: Contract.Programs = Effect.fnUntraced(function* (clock) {
  const program = inProgram(sealogStores(), { clock, store: (yield* hookedNode).store })
  return [yield* program, yield* program] as const
})

const onClients: Contract.Programs = Effect.fnUntraced(function* (clock) {
  const { address } = yield* servedNode
  const program = serviceOf(KvStore, SealogClient.layer({ endpoints: [address] })).pipe(
    Effect.flatMap((store) => inProgram(sealogStores(), { clock, store }))
  )
  return [yield* program, yield* program] as const
})

const places = { "Effect's memory": inMemory, "an embedded node": onNode, clients: onClients }
for (const [name, programs] of Object.entries(places)) {
  Contract.describeRateLimiterStore(name, programs)
  Contract.describeCircuitBreakerStore(name, programs)
}

const pick = <A>(numbers: SeededNumbers, ...choices: ReadonlyArray<A>): A =>
  choices[numbers.below(choices.length)]!

const setUp = Effect.gen(function* () {
  const clock = yield* clockAt(1_700_000_000_000)
  const onClock = Effect.provideService(Clock.Clock, clock)
  const { store } = yield* hookedNode
  const program = inProgram(sealogStores("20 seconds"), { clock, store })
  return {
    clock,
    onClock,
    memory: yield* onClock(effectStores("20 seconds")),
    programs: [yield* program, yield* program]
  }
})

function randomLimitCall(numbers: SeededNumbers, epoch: number) {
  const call = {
    key: pick(numbers, "a", "a", "b"),
    tokens: pick(numbers, 1, 1, 1, 2, 0, 0.5, 7, -1)
  }
  const refillRate = Duration.millis(pick(numbers, 1_000, 1_000, 1_000 / 3))
  const limit = pick(numbers, 5, 5, 2.5)
  const window = { ...call, refillRate, limit: pick(numbers, limit, limit, undefined) }
  const bucket = { ...call, refillRate, limit, allowOverflow: pick(numbers, true, false) }
  const paced = { ...call, key: "a", fallbackLimit: 5, fallbackWindow: Duration.seconds(5) }
  const feedback = {
    ...paced,
    epoch: pick(numbers, epoch, epoch, epoch, 0),
    status: pick(numbers, 429, 429, 200),
    retryAfter: pick(numbers, Duration.zero, Duration.millis(700), Duration.seconds(2), undefined)
  }
  type Call = (store: Contract.Stores["limits"]) => Effect.Effect<unknown, unknown>
  return pick<Call>(
    numbers,
    (store) => store.fixedWindow(window),
    (store) => store.tokenBucket(bucket),
    (store) => store.adaptiveConsume(paced),
    (store) => store.adaptiveConsume(paced),
    (store) => store.adaptiveFeedback(feedback)
  )
}

describe.each([1, 2, 3])("for a random sequence of calls with seed %i", (seed) => {
  it.effect("SealogRateLimiterStore returns the same results as Effect's in-memory store", () =>
    Effect.gen(function* () {
      const { clock, memory, onClock, programs } = yield* setUp
      const numbers = seededNumbers(seed)
      const phases = new Set<string>()
      let epoch = 0
      for (let step = 0; step < 400; step++) {
        const isIdle = numbers.below(60) === 0
        yield* clock.adjust(isIdle ? 61_000 : pick(numbers, 0, 0, 1, 250, 1_000))
        const call = randomLimitCall(numbers, epoch)
        const expected = yield* onClock(call(memory.limits))
        const actual = yield* onClock(call(pick(numbers, ...programs).limits))
        expect(actual, `step ${step}`).toEqual(expected)
        const paced = expected as Partial<RateLimiter.AdaptiveConsumeResult> | undefined
        if (paced?.phase !== undefined) phases.add(paced.phase)
        epoch = paced?.epoch ?? epoch
      }
      expect([...phases].toSorted()).toEqual(["cooldown", "inactive", "learned", "learning"])
    })
  )

  it.effect("SealogCircuitBreakerStore returns the same results as Effect's in-memory store", () =>
    Effect.gen(function* () {
      const { clock, memory, onClock, programs } = yield* setUp
      const numbers = seededNumbers(seed)
      const policies = {
        a: CircuitBreaker.consecutive(2),
        b: CircuitBreaker.rate({ threshold: 0.6, size: 4, minimumCalls: 2 })
      }
      const edges = new Set<string>()
      const calls: Array<{ key: "a" | "b"; generations: readonly [number, number] }> = []
      type Store = Contract.Stores["circuits"]
      const both = <A, E, R>(call: (store: Store, side: 0 | 1) => Effect.Effect<A, E, R>) =>
        onClock(
          Effect.all([call(memory.circuits, 0), call(pick(numbers, ...programs).circuits, 1)])
        )
      /** Generations are opaque, so they may differ. */
      const visible = Result.match({
        onSuccess: (admission: CircuitBreaker.Admission) => ({ ...admission, generation: 0 }),
        onFailure: ({ reason }: CircuitBreaker.CircuitBreakerError) => JSON.stringify(reason)
      })
      for (let step = 0; step < 300; step++) {
        // Whole seconds, because Sealog rounds the idle time up to a second.
        yield* clock.adjust(1_000 * (numbers.below(40) === 0 ? 19 : pick(numbers, 0, 0, 1)))
        const key = pick(numbers, "a" as const, "b" as const)
        const [expected, actual] = yield* both((store) => Effect.result(store.admit(key)))
        expect(visible(actual), `step ${step}`).toEqual(visible(expected))
        if (Result.isSuccess(expected) && Result.isSuccess(actual)) {
          calls.push({
            key,
            generations: [expected.success.generation, actual.success.generation]
          })
        }
        while (calls.length > numbers.below(4)) {
          const call = calls.splice(numbers.below(calls.length), 1)[0]!
          const report = {
            key: call.key,
            tripPolicy: policies[call.key],
            outcome: pick(numbers, ...(["Success", "Failure", "Failure", "Ignored"] as const)),
            openFor: Duration.seconds(pick(numbers, 0, 1, 3))
          }
          const transitions = yield* both((store, side) =>
            store.record({ ...report, generation: call.generations[side] })
          )
          expect(transitions[1], `step ${step}`).toEqual(transitions[0])
          if (transitions[0]) edges.add(`${transitions[0].from} to ${transitions[0].to}`)
        }
        const states = yield* both((store) => store.state(key))
        expect(states[1], `step ${step}`).toEqual(states[0])
      }
      expect([...edges].toSorted()).toEqual([
        "Closed to Open",
        "HalfOpen to Closed",
        "HalfOpen to Open"
      ])
    })
  )
})
