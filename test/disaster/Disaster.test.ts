/** Runs `npm run verify -- disaster` with its defaults, and checks that all data is recovered. */
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Disaster from "./Disaster.ts"
import * as KeyDisaster from "./KeyDisaster.ts"

it.live(
  "every value is recovered after the loss of all disks, of a majority of members, and of one machine",
  () =>
    Effect.gen(function* () {
      const steps: Array<string> = []
      const report = yield* Disaster.run(64, (text) => Effect.sync(() => void steps.push(text)))
      // The 1,024 values and the pair are compared three times.
      assert.strictEqual(report.compared, 3 * (1_024 + 2))
      assert.lengthOf(steps, 5)
    })
)

it.live(
  "every value stays recoverable when the KEK is replaced or lost, or the command that fetches it fails",
  () =>
    Effect.gen(function* () {
      const steps: Array<string> = []
      yield* KeyDisaster.run((text) => Effect.sync(() => void steps.push(text)))
      assert.lengthOf(steps, 3)
    })
)
