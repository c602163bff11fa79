/** SPEC §9, §12: compares the barrier with a multiset of proposals, over all sequences of five steps. */
import { describe, expect, it } from "vitest"
import * as Barrier from "../../../../src/domain/encryption/cutover/Barrier.ts"
import type { Term } from "../../../../src/domain/Ids.ts"

const t1 = 1 as Term
const t2 = 2 as Term
const user = (term: Term) => ({ source: "user", term }) as const

describe("the quiescence barrier (SPEC §9, §12)", () => {
  it("refuses user proposals while closed, but admits encryptionAdmin proposals without counting them as in flight", () => {
    const closed = Barrier.close(Barrier.initial)
    expect(Barrier.letIn(closed, user(t1))).toBeUndefined()
    expect(Barrier.letIn(closed, { source: "encryptionAdmin", term: t1 })).toBe(closed)
  })

  it("is drained only when it is closed and no proposal is in flight", () => {
    const one = Barrier.letIn(Barrier.initial, user(t1))!
    expect(Barrier.isDrained(one)).toBe(false)
    const closed = Barrier.close(one)
    expect(Barrier.isDrained(closed)).toBe(false)
    expect(Barrier.isDrained(Barrier.settle(closed, { count: 1, term: t1 }))).toBe(true)
    expect(Barrier.isDrained(Barrier.settle(one, { count: 1, term: t1 }))).toBe(false)
  })

  it("does not count proposals of an earlier term as in flight, and ignores their late completion", () => {
    const one = Barrier.letIn(Barrier.initial, user(t1))!
    const next = Barrier.letIn(Barrier.enterTerm(one, t2), user(t2))!
    expect(next.inflightCount).toBe(1)
    expect(Barrier.settle(next, { count: 1, term: t1 })).toBe(next)
    expect(Barrier.letIn(next, user(t1))!.inflightCount).toBe(1)
  })

  it("throws if more proposals complete than it has admitted", () => {
    const one = Barrier.letIn(Barrier.initial, user(t1))!
    expect(() => Barrier.settle(one, { count: 2, term: t1 })).toThrow("in flight")
  })

  it("counts the same in-flight proposals as a reference model, after every sequence of up to five operations", () => {
    interface World {
      readonly barrier: Barrier.Barrier
      readonly term: Term
      readonly isClosed: boolean
      /** The model: the term of each user proposal that has not settled. */
      readonly pending: ReadonlyArray<Term>
    }
    const steps = (world: World): ReadonlyArray<World> => {
      const { barrier, pending, term } = world
      const admitted = Barrier.letIn(barrier, user(term))
      const oldest = pending[0]
      return [
        { ...world, barrier: Barrier.close(barrier), isClosed: true },
        { ...world, barrier: Barrier.open(barrier), isClosed: false },
        { ...world, barrier: Barrier.enterTerm(barrier, t2), term: t2 },
        ...(admitted === undefined
          ? []
          : [{ ...world, barrier: admitted, pending: [...pending, term] }]),
        ...(oldest === undefined
          ? []
          : [
              {
                ...world,
                barrier: Barrier.settle(barrier, { count: 1, term: oldest }),
                pending: pending.slice(1)
              }
            ])
      ]
    }
    let worlds: ReadonlyArray<World> = [
      { barrier: Barrier.enterTerm(Barrier.initial, t1), term: t1, isClosed: false, pending: [] }
    ]
    let visited = 0
    for (let depth = 0; depth < 6; depth += 1) {
      for (const { barrier, isClosed, pending, term } of worlds) {
        const counted = pending.filter((admittedIn) => admittedIn === term).length
        expect(barrier.inflightCount).toBe(counted)
        expect(Barrier.isDrained(barrier)).toBe(isClosed && counted === 0)
        visited += 1
      }
      worlds = worlds.flatMap(steps)
    }
    expect(visited).toBeGreaterThan(500)
  })
})
