/** A fleet on one access file keeps its guarantees through each fault, and every check can fail. */
import { describe, expect, it } from "vitest"
import { NotLeader } from "../../../src/domain/replication/engine/Errors.ts"
import type { KeyedValue } from "../../../src/domain/store/machine/ValueStore.ts"
import { defaults } from "../../../src/layers/node/NodeConfigLive.ts"
import { Findings } from "../Findings.ts"
import { Sim } from "../Sim.ts"
import { simulate } from "./Fleet.ts"
import { faultKinds } from "./FleetFaults.ts"
import { FleetHistory, type Write } from "./FleetHistory.ts"

/** Each fault runs with both budgets. */
const seedCount = 2 * faultKinds.length
const [from = 0, until = seedCount] = process.env.FLEET_SEEDS?.split("-").map(Number) ?? []

const states = [
  "smallMemoryExhausted",
  "defaultMemoryExhausted",
  "heldAtNode",
  "forwarded",
  "attemptRefused",
  "repeatedInDoubt",
  "applied",
  "abandoned",
  "abandonedApplied",
  "turnAfterAbandoned"
]

it("through each fault, a fleet's writes are answered in time, resume, and are applied once or never", {
  timeout: 120_000 * (until - from)
}, () => {
  const reached = new Set<string>()
  for (let seed = from; seed < until; seed++) {
    const run = simulate(seed)
    const command = `FLEET_SEEDS=${seed}-${seed + 1} npm test -- test/simulation/outage/Fleet`
    expect.soft(run.violations, `${JSON.stringify(run.plan)}\n${command}\n`).toEqual([])
    for (const state of run.reached.keys()) reached.add(state)
  }
  // The repetition of one seed cannot reach every state.
  const expected = until - from >= seedCount ? states : ["applied"]
  expect([...reached]).toEqual(expect.arrayContaining(expected))
})

it("the simulator reports nodes that hold a write for several time-outs", {
  timeout: 600_000
}, () => {
  const missing = new Set(["unanswered", "overdue", "stalled"])
  const settings = { proposalTimeoutMillis: 4 * defaults.proposalTimeoutMillis }
  for (let round = 0; round < 10 && missing.size > 0; round++) {
    const seed = round * faultKinds.length + faultKinds.indexOf("cutOffLeader")
    for (const text of simulate(seed, settings).violations) missing.delete(text.split(":")[0]!)
  }
  expect([...missing]).toEqual([])
})

describe("the history reports a write that", () => {
  const begin = () => {
    const history = new FleetHistory({ findings: new Findings(() => {}), sim: new Sim(1) }, 1_000)
    const write = history.begin()
    const attempt = history.sent("n1", Buffer.from(write.value))
    return { history, write, attempt, checks: () => [...history.violations.keys()] }
  }
  const entryOf = ({ key }: Write, createRevision: number, revision: number) =>
    ({ key: Buffer.from(key), createRevision, revision }) as unknown as KeyedValue

  it("a leader proposes after the answer that it was not applied", () => {
    const { attempt, checks, history, write } = begin()
    history.answered(attempt, new NotLeader({ leader: undefined }))
    history.proposed("n2", Buffer.from(write.value))
    expect(checks()).toEqual(["refused"])
  })

  it("a holder has given up, and that follows a write of the next holder", () => {
    const { checks, history } = begin()
    const entries = [6, 5].map((revision, fencing) => {
      const write = history.begin({ lock: "lock", fencing })
      history.sent("n1", Buffer.from(write.value))
      write.outcome = fencing === 0 ? "abandoned" : "applied"
      return entryOf(write, revision, revision)
    })
    history.checkState(entries)
    expect(checks()).toEqual(["abandoned"])
  })

  it.each([
    ["fails as not applied, and is stored", { outcome: "notApplied" }, [5, 5], "refused"],
    ["is acknowledged, and is missing", { outcome: "applied", revision: 5 }, undefined, "lost"],
    ["is stored twice", { outcome: "unknown" }, [5, 6], "once"],
    ["is answered by a second application", { outcome: "applied", revision: 6 }, [5, 5], "once"]
  ] as const)("%s", (_, result, revisions, check) => {
    const { checks, history, write } = begin()
    Object.assign(write, result)
    history.checkState(revisions === undefined ? [] : [entryOf(write, revisions[0], revisions[1])])
    expect(checks()).toEqual([check])
  })
})
