/** What a memory store never meets: probes of dead programs, unknown outcomes, and the cost of writes. */
import { expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as CircuitBreaker from "effect/persistence/CircuitBreaker"
import * as References from "effect/References"
import { ProposalTimedOut } from "../../../../src/domain/replication/engine/Errors.ts"
import * as SealogCircuitBreakerStore from "../../../../src/layers/library/values/SealogCircuitBreakerStore.ts"
import { bad, breakerOf, good, running, through, trip } from "../../../contracts/LimitStores.ts"
import {
  clockAt,
  hookedNode,
  inProgram,
  serviceOf,
  watched
} from "../../../support/LimitPrograms.ts"
import { text } from "../../../support/NodeCalls.ts"

const unknown = Effect.fail(new ProposalTimedOut({ timeoutMillis: 1 }))

/** A probe renews its claim of 30 seconds every 10 seconds. */
const setUp = Effect.gen(function* () {
  const node = yield* hookedNode
  const clock = yield* clockAt(0)
  const program = (options?: SealogCircuitBreakerStore.Options) =>
    inProgram(
      serviceOf(
        CircuitBreaker.CircuitBreakerStore,
        SealogCircuitBreakerStore.layer({ probeLease: "30 seconds", ...options })
      ),
      { clock, store: node.hooked }
    ).pipe(Effect.flatMap(breakerOf))
  return { ...node, clock, first: yield* program(), program, second: yield* program() }
})

it.effect(
  "a half-open circuit breaker blocks other programs during a long trial call, even if one renewal of that call's lease fails",
  () =>
    Effect.gen(function* () {
      const { clock, first, hooks, second, store } = yield* setUp
      yield* trip(first)
      yield* clock.adjust(1_000)
      const renewals = yield* watched(clock, 10_000)
      const probe = yield* running(first).pipe(
        Effect.provideService(Clock.Clock, renewals.clock),
        Effect.provideService(References.MinimumLogLevel, "None")
      )
      yield* renewals.asleep
      for (let renewal = 1; renewal <= 6; renewal++) {
        hooks.txn = renewal === 2 ? () => unknown : store.txn
        yield* clock.adjust(10_000)
        yield* renewals.asleep
        expect(yield* through(second, good)).toBe("CircuitHalfOpen")
      }
      yield* probe.end(good)
      expect(yield* second.state("a")).toMatchObject({ _tag: "Closed" })
    })
)

it.effect(
  "a half-open circuit breaker allows a new trial call once a frozen program's trial call is 30 seconds old, and ignores the old call's result",
  () =>
    Effect.gen(function* () {
      const { clock, first, second } = yield* setUp
      yield* trip(first)
      yield* clock.adjust(1_000)
      // The renewals of this probe wait on the clock of the test, which stands still.
      const frozen = yield* running(first)
      yield* clock.adjust(29_999)
      expect(yield* through(second, good)).toBe("CircuitHalfOpen")
      yield* clock.adjust(1)
      const probe = yield* running(second)
      yield* frozen.end(good)
      expect(yield* second.state("a")).toMatchObject({ _tag: "HalfOpen", probing: true })
      yield* probe.end(bad)
      expect(yield* through(first, good)).toBe("open 2000")
    })
)

it.effect(
  "a half-open circuit breaker makes no trial call if the write that reserves the call times out",
  () =>
    Effect.gen(function* () {
      const { clock, first, hooks, second, store } = yield* setUp
      yield* trip(first)
      yield* clock.adjust(1_000)
      hooks.txn = (options) => Effect.andThen(store.txn(options), unknown)
      expect(yield* through(first, good)).toBe("CircuitBreakerStoreError")
      hooks.txn = store.txn
      expect(yield* through(second, good)).toBe("CircuitHalfOpen")
      yield* clock.adjust(30_000)
      expect(yield* through(second, good)).toBe("good")
    })
)

it.effect("a circuit breaker writes its state only once a second while its calls succeed", () =>
  Effect.gen(function* () {
    const { clock, first, second, store } = yield* setUp
    for (let call = 0; call < 30; call++) {
      yield* clock.adjust(100)
      yield* through(call % 2 === 0 ? first : second, good)
    }
    expect((yield* store.get(text("circuit-breaker/a")))?.revision).toBe(3)
  })
)

it.effect.each(["probeLease", "idleTimeToLive", "timeout"])(
  "building the circuit breaker store dies with a RangeError if the option %s is zero",
  (option) =>
    Effect.gen(function* () {
      const { program } = yield* setUp
      const defect = yield* Effect.catchDefect(program({ [option]: 0 }), Effect.succeed)
      expect(String(defect)).toContain(`RangeError: the option ${option} must be a positive`)
    })
)
