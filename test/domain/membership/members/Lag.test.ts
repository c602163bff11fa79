/** SPEC §15: the lag of a member counts the committed entries that its log lacks. */
import { describe, expect, it } from "vitest"
import * as Lag from "../../../../src/domain/membership/members/Lag.ts"

describe("the lag of a member", () => {
  it("is the number of committed entries that its log lacks, and is never negative", () => {
    expect(Lag.of({ commitIndex: 100, lastIndex: 60 })).toBe(40)
    expect(Lag.of({ commitIndex: 100, lastIndex: 100 })).toBe(0)
    expect(Lag.of({ commitIndex: 100, lastIndex: 130 })).toBe(0)
  })

  it("is measured against the highest commit index that any member reports", () => {
    const statuses = [{ commitIndex: 90 }, { commitIndex: 100 }, { commitIndex: 60 }]
    expect(Lag.among(statuses, { lastIndex: 60 })).toBe(40)
    expect(Lag.among([], { lastIndex: 60 })).toBe(0)
  })
})
