/** SPEC §26: the judge of `npm run damage-rounds` notices damage that a node serves. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as DamageRounds from "../damage-rounds/DamageRounds.ts"

it.live(
  "the file-damage test reports a wrong value if a value is deliberately changed in a file without checksums",
  () =>
    Effect.map(DamageRounds.run({ seed: 1, roundCount: 1, isPlanted: true }), (rounds) => {
      expect(rounds).toMatchObject([{ outcome: "wrong", text: expect.stringContaining("valuE") }])
    })
)
