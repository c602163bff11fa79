import { setImmediate } from "node:timers/promises"
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Metric from "effect/Metric"
import * as MetricFamily from "../../../../src/layers/base/telemetry/MetricFamily.ts"

setFlagsFromString("--expose-gc")
const collectGarbage: () => void = runInNewContext("gc")

it.effect(
  "a registered metric survives a garbage collection, and is unregistered when its scope closes",
  () =>
    Effect.gen(function* () {
      yield* Effect.gen(function* () {
        yield* MetricFamily.register([MetricFamily.gauge("one", "A number.", () => 1)], {})
        // A weak reference keeps its target until the current task ends.
        yield* Effect.promise(() => setImmediate())
        collectGarbage()
        assert.lengthOf(yield* Metric.snapshot, 1)
      }).pipe(Effect.scoped)
      assert.isEmpty(yield* Metric.snapshot)
    }).pipe(Effect.provideService(Metric.MetricRegistry, new Map()))
)
