/**
 * Replays the model's traces on the real core: after each move, every node must match the model.
 *
 * `npm run -s verify -- spec --keep` replays many more traces, and selects those in `traces.txt`. To show
 * that they can detect bugs, each bug planted here must make the core depart from at least one of them.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Machine from "../../src/domain/encryption/cutover/CutoverMachine.ts"
import type { Term } from "../../src/domain/Ids.ts"
import { Driver } from "../../src/layers/replication/engine/Driver.ts"
import type { Input } from "../../src/layers/replication/engine/Input.ts"
import { departureFrom } from "./CoreCluster.ts"
import * as ModelTrace from "./ModelTrace.ts"
import { type Planted, sound } from "./Planted.ts"

const text = readFileSync(join(import.meta.dirname, "traces.txt"), "utf8")
const traces = ModelTrace.parse(text)

/** Plants a bug by patching the driver. */
const withDriverPatch = (change: (driver: Driver) => void): Planted => ({
  ...sound,
  makeDriver: (parts) => {
    const driver = new Driver(parts)
    change(driver)
    return driver
  }
})

const withTransition = (
  override: (
    state: Machine.CutoverState,
    event: Machine.CutoverEvent
  ) => Machine.Transition | undefined
): Planted => ({
  ...sound,
  transition: (state, event) => override(state, event) ?? Machine.transition(state, event)
})

const openBarrier = (
  state: Machine.CutoverState,
  ...before: ReadonlyArray<Machine.CutoverAction>
): Machine.Transition => ({ state, actions: [...before, { _tag: "OpenBarrier" }] })

const planted: Record<string, Planted> = {
  "AppendGuard admits every entry": withDriverPatch(({ guard }) => {
    guard.letsIn = () => true
  }),
  "AppendGuard remembers a truncated cutover marker": withDriverPatch(({ guard }) => {
    guard.truncated = () => {}
  }),
  "AppendGuard ignores another leader's cutover marker": withDriverPatch(({ guard }) => {
    guard.appended = () => {}
  }),
  "AppendGuard still counts a stale cutover marker": withDriverPatch(({ guard }) => {
    guard.applied = () => {}
  }),
  "a leader accepts proposals before its noop is applied": withDriverPatch((driver) => {
    driver.intake = () => {
      const { isLeader, term } = driver.leadership
      if (isLeader) return { _tag: "Open", term }
      return Driver.prototype.intake.call(driver)
    }
  }),
  "a proposal is appended in a later term than it was admitted in": withDriverPatch((driver) => {
    driver.accept = (input: Input) => {
      const term = driver.leadership.term as Term
      Driver.prototype.accept.call(
        driver,
        input._tag === "Propose" ? { ...input, proposal: { ...input.proposal, term } } : input
      )
    }
  }),
  "the wrap flag is set by the leader only": {
    ...sound,
    setsFlag: (node, cause) => cause !== "markerApplied" || node.leads
  },
  "the wrap flag is not set at start-up": { ...sound, setsFlag: (_, cause) => cause !== "startUp" },
  "the wrap flag is not set by a snapshot": {
    ...sound,
    setsFlag: (_, cause) => cause !== "snapshotInstalled"
  },
  "the wrap flag is set when the marker is appended": withTransition((state, event) => {
    const { actions, ...next } = Machine.transition(state, event)
    if (event._tag !== "MarkerAppended") return undefined
    return { ...next, actions: [{ _tag: "SetWrapFlag" }, ...actions] }
  }),
  "the barrier opens when the marker is appended": withTransition((_, event) =>
    event._tag === "MarkerAppended" ? openBarrier(Machine.idle) : undefined
  ),
  "a stale marker sets the wrap flag": withTransition((state, event) =>
    event._tag === "MarkerApplied" && event.outcome._tag === "Stale" && state._tag === "Appended"
      ? openBarrier(Machine.idle, { _tag: "SetWrapFlag" })
      : undefined
  ),
  "a stale marker leaves the barrier shut": withTransition((state, event) =>
    event._tag === "MarkerApplied" && event.outcome._tag === "Stale"
      ? { state, actions: [] }
      : undefined
  ),
  "the barrier stays closed after the leader's term ends": withTransition((state, event) =>
    event._tag === "TermLeft" ? { state, actions: [] } : undefined
  ),
  "a refused marker leaves the barrier shut": withTransition((state, event) =>
    event._tag === "MarkerRefused" ? { state, actions: [] } : undefined
  )
}

describe("the recorded traces of the cutover's Quint model", () => {
  it.each(traces.map((trace) => [trace.name, trace] as const))(
    "give the same node states when they are replayed on the implementation: %s",
    (_, trace) => {
      assert.strictEqual(departureFrom(trace), undefined)
    }
  )

  it("round-trip through their text format, and cover every action of the model", () => {
    assert.strictEqual(`${traces.map(ModelTrace.format).join("\n")}\n`, text)
    const names = new Set(traces.flatMap(({ steps }) => steps.map(({ move: { name } }) => name)))
    assert.deepStrictEqual([...names].sort(), moves)
  })

  it.each(Object.entries(planted))(
    "diverge from an implementation that has a planted bug: %s",
    (_, bug) => {
      const departures = traces.filter((trace) => departureFrom(trace, bug) !== undefined)
      assert.isAbove(departures.length, 0)
    }
  )
})

const moves = [
  "accept",
  "acknowledge",
  "admit",
  "apply",
  "batch",
  "begin",
  "compact",
  "drainTimesOut",
  "drained",
  "elect",
  "init",
  "replicate",
  "restart",
  "rotate",
  "snapshot"
]
