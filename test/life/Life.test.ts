/** Whatever a node accepts, it can store, encrypt, copy and open again, at a size that follows the data. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { seedCount } from "../support/SeedCount.ts"
import * as Life from "./Life.ts"

it.live.each(Array.from({ length: seedCount({ few: 2, all: 4 }) }, (_, at) => at + 1))(
  "a node with awkward data agrees with a sorted map throughout its life (seed %i)",
  (seed) =>
    Effect.map(Life.run({ seed }), (share) =>
      expect(share, "the size was checked").toBeGreaterThan(0)
    )
)
