/** Runs the scenarios of `npm run disaster` with its defaults, and checks that all data is recovered. */
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Disaster from "./Disaster.ts"
import * as KeyDisaster from "./KeyDisaster.ts"

it.live("all disks, the majority and a machine are lost, and every value comes back", () =>
  Effect.gen(function* () {
    const steps: Array<string> = []
    const report = yield* Disaster.run(64, (text) => Effect.sync(() => void steps.push(text)))
    // The 1,024 values and the pair are compared three times.
    assert.strictEqual(report.compared, 3 * (1_024 + 2))
    assert.lengthOf(steps, 5)
  })
)

it.live("the KEK is replaced, lost, and kept by a bad custodian, and every value comes back", () =>
  Effect.gen(function* () {
    const steps: Array<string> = []
    yield* KeyDisaster.run((text) => Effect.sync(() => void steps.push(text)))
    assert.lengthOf(steps, 3)
  })
)
