/** The search within small bounds: it passes, and it fails for each reason for which it must. */
import { assert, describe, it } from "@effect/vitest"
import { textOf } from "../spec/NodeView.ts"
import * as Bounds from "./Bounds.ts"
import { rowLength } from "./Cluster.ts"
import * as Exploration from "./Exploration.ts"
import * as Flags from "./Flags.ts"
import * as Moves from "./Moves.ts"
import { NodeStates } from "./NodeStates.ts"
import { bugs, plant } from "./PlantedBugs.ts"
import { Search } from "./Search.ts"
import { VisitedStates } from "./VisitedStates.ts"

const { limits } = Flags.planOf({})
const tiny = { ...Bounds.least, terms: 1, crashes: 0 }

function run(flags: Flags.Flags, changes: Partial<Exploration.Plan> = {}) {
  const lines: Array<string> = []
  const isRight = Exploration.run({ ...Flags.planOf(flags), ...changes }, (line) =>
    lines.push(...line.split("\n"))
  )
  return { isRight, lines, text: lines.join("\n") }
}

describe("the exhaustive state-space search", () => {
  it("visits every state of three nodes, two terms, one crash and one cutover, and finds no violation", () => {
    const { isRight, lines, text } = run({ terms: "2" })
    assert.isTrue(isRight, text)
    assert.include(text, "nodes 3, terms 2, crashes 1, cutovers 1")
    assert.include(text, "frontier exhausted")
    assert.match(lines.at(-1)!, /^states \d{5}, transitions \d+, depth \d+, violations 0$/)
  })

  it("prints the shortest sequence of moves that violates an invariant", () => {
    const { isRight, lines } = run({ bug: "noGuard" })
    assert.isFalse(isRight)
    assert.deepStrictEqual(
      lines.filter((line) => /^ +\d+\. /.test(line)).map((line) => line.trim()),
      [
        "1. node 1 begins a cutover",
        "2. node 1 ends the drain",
        "3. node 1 proposes a rotation of the raft DEK",
        "4. node 1 appends or refuses its next proposal",
        "5. node 1 appends or refuses its next proposal"
      ]
    )
    assert.match(lines.at(-1)!, /violations 1$/)
  })

  it.each([{ statesMax: 100 }, { secondsMax: 0 }])(
    "fails if it stops early at the limit %o",
    (limit) => {
      const { isRight, text } = run({ terms: "2" }, { limits: { ...limits, ...limit } })
      assert.isFalse(isRight)
      assert.include(text, "FAIL stopped at the limit")
      assert.notInclude(text, "exhausted")
    }
  )

  it("fails if it never reaches a required situation, such as a truncated cutover marker, that is possible within its search limits", () => {
    const lines: Array<string> = []
    const result = Exploration.search(tiny, limits)
    assert.isTrue(Exploration.report(result, tiny, () => {}))
    assert.isFalse(Exploration.report(result, Bounds.least, (line) => lines.push(line)))
    assert.include(lines, "FAIL no transition shows the witness: marker truncated")
  })

  it("reports an exception in a node as an invariant violation", () => {
    const setsFlag = () => assert.fail("planted")
    const { end } = Exploration.search(tiny, limits, { ...bugs.noGuard!, hooks: { setsFlag } })
    assert.deepInclude(end, { _tag: "Violation", invariant: "exception" })
  })

  it("counts a planted bug as found only if it violates the invariant that it is expected to violate", () => {
    const names = [
      "noDrain",
      "sealsEveryWrite",
      "closedAfterTermLeft",
      "flagAtAppend",
      "votesTwice"
    ]
    const planted = Object.fromEntries(names.map((name) => [name, bugs[name]!]))
    const passing = run({}, { searches: {}, planted })
    assert.deepStrictEqual(
      [passing.isRight, passing.lines.at(-1)],
      [true, "planted bugs 5, found 5"]
    )
    const failing = run(
      {},
      { searches: {}, planted: { other: { ...bugs.votesTwice!, breaks: "I7" } } }
    )
    assert.deepStrictEqual(
      [failing.isRight, failing.lines.at(-1)],
      [false, "planted bugs 1, found 0"]
    )
  })

  it("misses no state, except mirror images, when it treats nodes 2 and 3 as interchangeable", () => {
    const viewsOf = (usesSymmetry: boolean, orders: ReadonlyArray<ReadonlyArray<number>>) => {
      const moves = Moves.within(Bounds.least, { usesSymmetry })
      const search = new Search(new NodeStates(plant(Bounds.least)), moves)
      assert.strictEqual(search.run(limits).end._tag, "Exhausted")
      const { cluster, visited } = search
      const views = new Set<string>()
      for (let state = 0; state < visited.count; state += 1) {
        cluster.load(visited.row(state))
        for (const ids of orders) views.add(ids.map((id) => textOf(cluster.node(id).view)).join())
      }
      return { views, stateCount: visited.count }
    }
    const straight = [1, 2, 3]
    const reduced = viewsOf(true, [straight, [1, 3, 2]])
    const full = viewsOf(false, [straight])
    assert.isBelow(reduced.stateCount, full.stateCount)
    assert.strictEqual(reduced.views.size, full.views.size)
    assert.isTrue([...full.views].every((view) => reduced.views.has(view)))
  })

  it.each([{ terms: "0" }, { writes: "8" }, { crashes: "one" }, { bug: "toString" }])(
    "refuses an invalid command-line flag: %o",
    (flags) => {
      assert.throws(() => Flags.planOf(flags), /must be/)
    }
  )
})

describe("the hash set of visited states", () => {
  it("distinguishes states that differ in any one field, also after the set has grown", () => {
    const visited = new VisitedStates()
    const rows = Array.from({ length: 1_000 * rowLength }, (_, count) =>
      new Int32Array(rowLength).with(count % rowLength, 1 + Math.floor(count / rowLength))
    )
    assert.isTrue(rows.every((row) => visited.add(row, 0, 0)))
    assert.isFalse(rows.some((row) => visited.add(row, 0, 0)))
    assert.deepStrictEqual(visited.row(5_000), rows[5_000])
  })
})
