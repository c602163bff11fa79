/** Tests the rate of a rewrite, which is computed from the counts of the last minute. */
import { expect, it } from "vitest"
import { RewritePace } from "../../../src/domain/encryption/RewritePace.ts"

it("the reported speed of a re-encryption is the mean of the last minute, and resets if the progress count goes down", () => {
  const pace = new RewritePace()
  expect(pace.rate()).toBeUndefined()
  pace.look({ atMillis: 0, count: 1_000 })
  expect(pace.rate()).toBeUndefined()
  pace.look({ atMillis: 30_000, count: 1_000 })
  expect(pace.rate()).toBe(0)
  // The first sample is too old to count.
  pace.look({ atMillis: 80_000, count: 6_000 })
  expect(pace.rate()).toBe(100)
  pace.look({ atMillis: 81_000, count: 5 })
  expect(pace.rate()).toBeUndefined()
  pace.look({ atMillis: 82_000, count: 15 })
  expect(pace.rate()).toBe(10)
})
