import { describe, expect, it } from "@effect/vitest"
import * as Backoff from "../../src/domain/Backoff.ts"

describe("Backoff", () => {
  it("doubles the pause with each retry until it reaches the maximum, and then keeps it at the maximum", () => {
    const pauses = [0, 1, 2, 3, 5_000].map((count) => Backoff.millis(count, { min: 10, max: 50 }))
    expect(pauses).toEqual([10, 20, 40, 50, 50])
  })

  it("uses the minimum as the first pause, even if the maximum is lower", () => {
    const pauses = [-1, 0, 1].map((count) => Backoff.millis(count, { min: 10, max: 5 }))
    expect(pauses).toEqual([10, 10, 5])
  })
})
