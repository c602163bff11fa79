/**
 * SPEC §3: unknown nodes cannot grow a node's record of its peers without limit, or evict a member from it.
 */
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import type { Incarnation, MemberId, OpeningId } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import { KnownBoots, type Openings } from "../../../../src/domain/replication/peer/KnownBoots.ts"

const incarnation = (number: number) => number.toString(16).padStart(32, "0") as Incarnation
const openingAt = (bootCount: number) => ({ bootCount, openingId: "c".repeat(32) as OpeningId })
const greetingFrom = (number: number, memberId: number, bootCount = 1) => ({
  incarnation: incarnation(number),
  memberId: memberId as MemberId,
  seen: openingAt(bootCount)
})
const configurationOf = (numbers: ReadonlyArray<number>, nextMemberId: number) => ({
  incarnations: new Set(numbers.map(incarnation)),
  nextMemberId: nextMemberId as MemberId
})

/** A node that knows the members 1 and 2, and the record it keeps. */
class Keeper {
  remembered = new KnownBoots()
  openings: Openings = new Map()

  constructor() {
    this.remembered.know(configurationOf([1, 2], 3))
  }

  /** Returns whether the opening was accepted. */
  hear(number: number, memberId: number, bootCount = 1): boolean {
    const next = this.remembered.with(this.openings, greetingFrom(number, memberId, bootCount))
    if (Result.isSuccess(next)) this.openings = next.success ?? this.openings
    return Result.isSuccess(next)
  }

  /** Adds unknown nodes up to the limit. */
  fill(from = 100): void {
    for (let at = 0; at < Limits.strangersMax; at++) this.hear(from + at, 50 + at)
  }

  has(number: number): boolean {
    return this.openings.has(incarnation(number))
  }
}

describe("a node's record of its peers' boot counts (SPEC §3)", () => {
  it("always accepts members, but only a limited number of unknown nodes", () => {
    const keeper = new Keeper()
    keeper.fill()
    expect(keeper.hear(500, 90)).toBe(false)
    expect([keeper.hear(1, 1), keeper.hear(2, 2)]).toEqual([true, true])
    expect(keeper.hear(501, 91)).toBe(false)
    expect([keeper.has(1), keeper.has(2), keeper.has(500)]).toEqual([true, true, false])
    expect(keeper.openings.size).toBe(Limits.strangersMax + 2)
  })

  it("raises but never lowers the count of an unknown node that it already holds, even when it is full", () => {
    const keeper = new Keeper()
    keeper.fill()
    expect(keeper.hear(100, 50, 7)).toBe(true)
    expect(keeper.hear(100, 50, 6)).toBe(true)
    expect(keeper.openings.get(incarnation(100))).toEqual(openingAt(7))
  })

  it("drops an unknown node once the member id that it claimed goes to another node, but keeps it if it becomes that member", () => {
    const keeper = new Keeper()
    keeper.fill()
    // Ids 50 to 59 are now assigned. Only node 100 became the member that it claimed to be.
    keeper.remembered.know(configurationOf([1, 2, 100], 60))
    expect(keeper.hear(500, 90)).toBe(true)
    expect([keeper.has(100), keeper.has(101), keeper.has(109)]).toEqual([true, false, false])
    expect([keeper.has(110), keeper.has(500)]).toEqual([true, true])
  })

  it("drops a member that was removed from the cluster", () => {
    const keeper = new Keeper()
    keeper.hear(1, 1)
    keeper.hear(2, 2)
    keeper.remembered.know(configurationOf([1], 3))
    keeper.hear(500, 90)
    expect([keeper.has(1), keeper.has(2)]).toEqual([true, false])
  })

  it("when full, evicts unknown nodes that have not connected since the restart, to accept nodes that connect now", () => {
    const keeper = new Keeper()
    keeper.hear(1, 1)
    keeper.fill()
    keeper.remembered = new KnownBoots()
    expect(keeper.hear(500, 90), "the members are not known yet").toBe(false)
    keeper.remembered.know(configurationOf([1, 2], 3))
    // Node 100 connects again, so its record is no longer a leftover.
    keeper.hear(100, 50)
    keeper.fill(1000)
    expect([keeper.has(1), keeper.has(100)]).toEqual([true, true])
    expect(keeper.openings.size).toBe(Limits.strangersMax + 1)
    expect(keeper.hear(2000, 99)).toBe(false)
  })
})
