/**
 * Stores the state of Effect's `CircuitBreaker` in Sealog, so that all processes share each circuit.
 *
 * A half-open circuit allows one trial call, the probe, across all processes. The probe holds a claim on the
 * circuit, and renews the claim while it runs. If the probe's process dies, the claim expires and another
 * call becomes the probe. The outcome of a replaced probe is discarded. The `cause` of a
 * `CircuitBreakerStoreError` says what failed, and does not include the key.
 *
 * Times come from the clocks of the calling processes. For a process whose clock is one second ahead, each
 * open period and each claim ends one second early.
 * Proof: `test/layers/library/values/LimitStores.test.ts`,
 * `test/layers/library/values/SealogCircuitBreakerStore.test.ts`.
 */
import { randomInt } from "node:crypto"
import type * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as CircuitBreaker from "effect/persistence/CircuitBreaker"
import type { KvStore } from "../../../services/store/KvStore.ts"
import * as OptionArguments from "../../base/calls/OptionArguments.ts"
import * as CircuitSteps from "./CircuitSteps.ts"
import * as ExpiringRecords from "./ExpiringRecords.ts"
import * as FailureLog from "./FailureLog.ts"

/** Says where the circuits are stored, and sets their time limits. */
export interface Options {
  /** The key prefix in `KvStore`. Default: "circuit-breaker/". */
  readonly prefix?: string | undefined
  /** How long a call waits for the cluster before it fails. Default: 5 s. */
  readonly timeout?: Duration.Input | undefined
  /** How long other calls stay blocked if a process dies during its trial call (probe). Default: 10 s. */
  readonly probeLease?: Duration.Input | undefined
  /** How long an unused circuit is kept. Time during which it is open does not count. Default: 1 h. */
  readonly idleTimeToLive?: Duration.Input | undefined
}

/**
 * Provides the store for Effect's `CircuitBreaker.layer`, so that all processes share each circuit. The layer
 * is not memoized, so a program that runs several Sealog nodes gets a separate store for each.
 */
export const layer = (
  options: Options = {}
): Layer.Layer<CircuitBreaker.CircuitBreakerStore, never, KvStore> => {
  const checkedOptions = OptionArguments.ofLayer(options)
  return Layer.fresh(
    Layer.unwrap(
      Effect.map(loadModule, (breakers) =>
        Layer.effect(breakers.CircuitBreakerStore, make(breakers, checkedOptions))
      )
    )
  )
}

/**
 * Effect may move or remove this experimental module. It is loaded on first use, so that such a change breaks
 * only this layer. Proof: `test/package/Client.test.ts`.
 */
const loadModule: Effect.Effect<typeof CircuitBreaker> = Effect.promise(() =>
  import("effect/persistence/CircuitBreaker").catch((cause: unknown) => {
    throw new Error(
      "SealogCircuitBreakerStore cannot load effect/persistence/CircuitBreaker; install a version of effect that has this module",
      { cause }
    )
  })
)

const make = Effect.fnUntraced(function* (
  breakers: typeof CircuitBreaker,
  {
    idleTimeToLive = "1 hour",
    prefix = "circuit-breaker/",
    probeLease = "10 seconds",
    timeout
  }: Options
) {
  const idleMillis = ExpiringRecords.millisOf("idleTimeToLive", idleTimeToLive)
  const probeMillis = ExpiringRecords.millisOf("probeLease", probeLease)
  const logFailures = yield* FailureLog.make
  const updateRecord = yield* ExpiringRecords.make({
    prefix,
    schema: CircuitSteps.Circuit,
    timeout
  })

  const update = <A>(
    key: string,
    stepOf: (call: CircuitSteps.Call) => ExpiringRecords.Step<CircuitSteps.Circuit, A>
  ) =>
    Effect.suspend(() => {
      // Pick the generation number at random. A counter would restart when the circuit's record expires, and
      // would reuse numbers. A call from an old generation could then appear to be current.
      const newGeneration = randomInt(2 ** 48 - 1)
      const step = stepOf({ key, idleMillis, probeMillis, newGeneration })
      return Effect.mapError(updateRecord(key, step), (cause) => storeError(breakers, cause))
    })

  const keepProbing = (key: string, generation: number) =>
    logFailures(
      "renew a circuit breaker's claim on its trial call",
      update(key, (call) => CircuitSteps.renewProbe(call, generation))
    ).pipe(
      Effect.orElseSucceed(() => true),
      Effect.delay(probeMillis / 3),
      Effect.repeat({ while: (isProbe) => isProbe })
    )

  return breakers.CircuitBreakerStore.of({
    admit: Effect.fnUntraced(function* (key) {
      const answer = yield* update(key, (call) => CircuitSteps.admit(call, breakers))
      if ("_tag" in answer) return yield* new breakers.CircuitBreakerError({ reason: answer })
      if (answer.probe) yield* Effect.forkScoped(keepProbing(key, answer.generation))
      return answer
    }),
    record: (report) => update(report.key, (call) => CircuitSteps.record(call, report)),
    state: (key) => update(key, () => CircuitSteps.read(key))
  })
})

const storeError = (breakers: typeof CircuitBreaker, cause: ExpiringRecords.UpdateFailure) =>
  new breakers.CircuitBreakerError({
    reason: new breakers.CircuitBreakerStoreError({
      message: `cannot read or update the state of a circuit breaker: ${cause.message}`,
      cause
    })
  })
