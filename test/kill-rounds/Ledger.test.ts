/** Tests the ledger of the kill rounds, which decides what a read may return given the earlier answers. */
import { describe, expect, it } from "vitest"
import { Ledger } from "./Ledger.ts"

const acknowledging = (...values: ReadonlyArray<string | undefined>) => {
  const ledger = new Ledger()
  for (const value of values) ledger.acknowledge("k", value)
  return ledger
}

describe("the checker of values that are read back after a node is killed", () => {
  it("judges the acknowledged value as right, an earlier or missing value as lost, and others as wrong", () => {
    const verdictOn = (value: string | undefined) => acknowledging("a", "b").judge("k", value)
    expect([verdictOn("b"), verdictOn("a"), verdictOn(undefined), verdictOn("c")]).toEqual([
      "right",
      "lost",
      "lost",
      "wrong"
    ])
  })

  it("judges a delete as lost if the key's old value reappears, and any other value as wrong", () => {
    const verdictOn = (value: string | undefined) => acknowledging("a", undefined).judge("k", value)
    expect([verdictOn(undefined), verdictOn("a"), verdictOn("b")]).toEqual([
      "right",
      "lost",
      "wrong"
    ])
  })

  it("accepts only the old or the new value after an unanswered write", () => {
    const verdictOn = (value: string | undefined) => {
      const ledger = acknowledging("a", "b")
      ledger.leaveOpen("k", "c")
      expect(ledger.mayBe("k")).toBe("b or c")
      return ledger.judge("k", value)
    }
    expect([
      verdictOn("b"),
      verdictOn("c"),
      verdictOn("a"),
      verdictOn(undefined),
      verdictOn("d")
    ]).toEqual(["right", "right", "lost", "lost", "wrong"])
  })

  it("treats the first read after an unanswered write as its outcome, and reports a later read that disagrees", () => {
    const applied = acknowledging("a")
    applied.leaveOpen("k", "b")
    expect(applied.judge("k", "b")).toBe("right")
    expect(applied.judge("k", "a")).toBe("lost")

    const notApplied = acknowledging("a")
    notApplied.leaveOpen("k", "b")
    expect(notApplied.judge("k", "a")).toBe("right")
    expect(notApplied.judge("k", "b")).toBe("wrong")
    expect([notApplied.openFoundOld, applied.openFoundNew]).toEqual([1, 1])
  })

  it("accepts only a missing key or the new value if the key's first write was unanswered", () => {
    const withOpenWrite = () => {
      const ledger = new Ledger()
      ledger.leaveOpen("k", "a")
      return ledger
    }
    expect([withOpenWrite().judge("k", undefined), withOpenWrite().judge("k", "a")]).toEqual([
      "right",
      "right"
    ])
    expect(withOpenWrite().judge("k", "b")).toBe("wrong")
  })

  it("judges a value as wrong if the key's only write was refused", () => {
    const ledger = new Ledger()
    ledger.refuse("k")
    expect(ledger.keys).toEqual(["k"])
    expect(ledger.judge("k", "a")).toBe("wrong")
  })

  it("throws if one key has two unanswered writes", () => {
    const ledger = new Ledger()
    ledger.leaveOpen("k", "a")
    expect(() => ledger.leaveOpen("k", "b")).toThrow("two writes are open for k")
  })
})
