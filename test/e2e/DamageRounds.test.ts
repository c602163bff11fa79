/** SPEC §26: the judge of `npm run verify -- damage-rounds` notices damage that a node serves. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as DamageRounds from "../damage-rounds/DamageRounds.ts"

it.live(
  "the DamageRounds test tool detects a wrong read if a value is deliberately changed in a state file without checksums",
  () =>
    Effect.map(DamageRounds.run({ seed: 1, roundCount: 1, isPlanted: true }), (rounds) => {
      expect(rounds).toMatchObject([{ outcome: "wrong", text: expect.stringContaining("valuE") }])
    })
)
