/** A short run of `npm run verify -- workflow-rounds`, with each fault once. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as WorkflowRounds from "./WorkflowRounds.ts"

it.live(
  "a workflow loses no step, and repeats no step whose result was stored, when runners are killed, frozen and replaced",
  () =>
    Effect.gen(function* () {
      const options = { rounds: 3, seed: 1, expirationMillis: 5_000, say: () => Effect.void }
      const { counts, verdict, violations } = yield* WorkflowRounds.run(options)
      expect(violations).toEqual([])
      expect(counts).toEqual({ rounds: 3, killed: 1, frozen: 1, replaced: 1 })
      expect(verdict.storedCount).toBe(72)
    })
)
