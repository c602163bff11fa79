import { describe, expect, it } from "@effect/vitest"
import * as Backoff from "../../src/domain/Backoff.ts"

describe("Backoff", () => {
  it("doubles the pause up to the limit, and stays there", () => {
    const pauses = [0, 1, 2, 3, 5_000].map((count) => Backoff.millis(count, { min: 10, max: 50 }))
    expect(pauses).toEqual([10, 20, 40, 50, 50])
  })

  it("begins with the minimum, even if the limit is lower", () => {
    const pauses = [-1, 0, 1].map((count) => Backoff.millis(count, { min: 10, max: 5 }))
    expect(pauses).toEqual([10, 10, 5])
  })
})
