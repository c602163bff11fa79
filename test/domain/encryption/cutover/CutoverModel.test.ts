/**
 * Runs the machine, the barrier and a model of the world through every order of events (SPEC §12, §13, §19
 * I7, I8, I11). The search visits every reachable state and checks its invariants.
 */

import { describe, expect, it } from "vitest"
import * as Barrier from "../../../../src/domain/encryption/cutover/Barrier.ts"
import * as Machine from "../../../../src/domain/encryption/cutover/CutoverMachine.ts"
import type { LogIndex } from "../../../../src/domain/Ids.ts"
import { NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import { mayBeInLog } from "../../../support/CutoverStates.ts"
import { eventsOf, isProgress } from "./CutoverEvents.ts"
import { type Rules, rules, start, type World } from "./CutoverWorld.ts"

/** Each of these events must occur. Otherwise the model no longer covers a part of the system. */
const everyEvent = [
  "accept",
  "acknowledge",
  "admit",
  "apply",
  "ask",
  "batch",
  "begin",
  "caller leaves",
  "caller times out",
  "drain times out",
  "drained",
  "elected",
  "hears a later term",
  "is refused",
  "is sent a marker",
  "rotate",
  "steps down",
  "stop",
  "truncated",
  "withdraw"
]

interface Reached {
  readonly world: World
  readonly from: number
  readonly event: string
}

interface Found {
  readonly states: number
  readonly steps: number
  /** Each violation, with a shortest path to it. */
  readonly wrong: ReadonlyMap<string, string>
  /** How often each event happened. */
  readonly events: ReadonlyMap<string, number>
}

/** Searches breadth first, so that the path to a violation is shortest. Stops early at `sought`. */
function search(rule: Rules, sought?: string): Found {
  const next = eventsOf(rule)
  const reached: Array<Reached> = [{ world: start, from: -1, event: "start" }]
  const numbers = new Map<string, number>([[keyOf(start), 0]])
  const wrong = new Map<string, string>()
  const events = new Map<string, number>()
  const progress: Array<ReadonlyArray<number>> = []
  let steps = 0
  for (let at = 0; at < reached.length; at++) {
    const { world } = reached[at]!
    const violation = world.wrong ?? wrongWith(world)
    if (violation !== undefined && !wrong.has(violation)) wrong.set(violation, wayTo(reached, at))
    if (violation !== undefined && violation === sought)
      return { states: at + 1, steps, wrong, events }
    const onward: Array<number> = []
    progress.push(onward)
    // The successors of a bad state are not explored.
    if (violation !== undefined) continue
    for (const [event, to] of next(world)) {
      steps += 1
      events.set(event, (events.get(event) ?? 0) + 1)
      const key = keyOf(to)
      let number = numbers.get(key)
      if (number === undefined) {
        number = reached.length
        numbers.set(key, number)
        reached.push({ world: to, from: at, event })
      }
      if (isProgress(event)) onward.push(number)
    }
  }
  const stuck = firstStuck(reached, progress)
  if (stuck !== undefined) wrong.set("shut for ever", wayTo(reached, stuck))
  return { states: reached.length, steps, wrong, events }
}

const keyOf = (world: World): string => JSON.stringify(world)

/** Checks the rules that hold in a state between two turns. */
function wrongWith(world: World): string | undefined {
  const { barrier, caller, ends, isCutOver, isFlagSet, machine, role, run } = world
  const isRunning = Machine.isInFlight(machine)
  if (!barrier.isClosed && isCutOver && !isFlagSet) return "open after the marker without the flag"
  if (isFlagSet && !isCutOver) return "the flag is set without a cutover"
  if (barrier.isClosed !== isRunning) return "shut without a run, or open in one"
  if (run > 0 && ends !== (isRunning ? 0 : 1)) return "ended not exactly once"
  if (!isRunning && caller === "waiting") return "a caller waits for a run that is over"
  if (role === "stopped" && barrier.isClosed) return "shut for ever, on a node that has stopped"
  return undefined
}

/** Returns a state from which the progress steps never lead to an open barrier. */
function firstStuck(
  reached: ReadonlyArray<Reached>,
  progress: ReadonlyArray<ReadonlyArray<number>>
): number | undefined {
  const sources = reached.map((): Array<number> => [])
  for (const [from, onward] of progress.entries()) {
    for (const to of onward) sources[to]!.push(from)
  }
  const opens = reached.map(({ world }) => !world.barrier.isClosed)
  const due = [...opens.keys()].filter((number) => opens[number])
  for (let to = due.pop(); to !== undefined; to = due.pop()) {
    for (const from of sources[to]!) {
      if (opens[from]) continue
      opens[from] = true
      due.push(from)
    }
  }
  const stuck = opens.findIndex((isOpen, number) => !isOpen && !isWrong(reached[number]!.world))
  return stuck < 0 ? undefined : stuck
}

const isWrong = (world: World): boolean =>
  world.wrong !== undefined || wrongWith(world) !== undefined

function wayTo(reached: ReadonlyArray<Reached>, number: number): string {
  const way: Array<string> = []
  for (let at = number; at > 0; at = reached[at]!.from) way.unshift(reached[at]!.event)
  return way.join(" → ")
}

/** Returns the machine with one decision replaced. */
const planted =
  (
    replaced: (state: Machine.CutoverState, event: Machine.CutoverEvent) => Transition | undefined
  ): typeof Machine.transition =>
  (state, event) =>
    replaced(state, event) ?? Machine.transition(state, event)

type Transition = Machine.Transition

const released: Transition = Machine.transition(
  { _tag: "Draining", term: start.barrier.term },
  { _tag: "CallerLeft" }
)

/** Each bug breaks a rule of SPEC §12 on purpose, and names the violation that the search must report. */
const bugs: Readonly<Record<string, readonly [broken: Partial<Rules>, wrong: string]>> = {
  "opens the barrier whenever the caller cancels": [
    { transition: planted((_, { _tag }) => (_tag === "CallerLeft" ? released : undefined)) },
    "opened early"
  ],
  "opens the barrier when the caller times out": [
    { transition: planted((_, { _tag }) => (_tag === "CallerTimedOut" ? released : undefined)) },
    "opened early"
  ],
  "opens the barrier when the marker is durable but not applied": [
    { transition: planted((_, { _tag }) => (_tag === "MarkerAppended" ? released : undefined)) },
    "opened early"
  ],
  "keeps waiting for the marker of an earlier term": [
    {
      transition: planted((state, { _tag }) =>
        _tag === "TermLeft" ? { state, actions: [] } : undefined
      ),
      usersMax: 0
    },
    "shut for ever"
  ],
  "opens the barrier whenever a term begins": [
    { enterTerm: (barrier, term) => Barrier.open(Barrier.enterTerm(barrier, term)) },
    "shut without a run, or open in one"
  ],
  "blocks its own marker at the barrier": [
    {
      letIn: (barrier, { term }) => Barrier.letIn(barrier, { source: "user", term }),
      usersMax: 0
    },
    "shut for ever"
  ],
  "keeps waiting for proposals of an earlier term": [
    {
      enterTerm: (barrier, term) => ({
        ...Barrier.enterTerm(barrier, term),
        inflightCount: barrier.inflightCount
      })
    },
    "shut for ever"
  ],
  "treats a stale marker as a cutover": [
    {
      transition: planted((state, event) =>
        event._tag === "MarkerApplied" && event.outcome._tag === "Stale"
          ? Machine.transition(state, {
              _tag: "MarkerApplied",
              outcome: { _tag: "CutOver", cutoverIndex: 1 as LogIndex }
            })
          : undefined
      )
    },
    "answered CutOver for a marker that is stale"
  ],
  "reports the marker as refused when its term ends": [
    {
      transition: planted((state, event) =>
        event._tag === "TermLeft"
          ? Machine.transition(state, {
              _tag: "MarkerRefused",
              rejection: new NotLeader({ leader: undefined })
            })
          : undefined
      )
    },
    "answered MarkerRefused for a marker that is unresolved"
  ],
  "responds to a caller that has cancelled": [
    {
      transition: planted((state, { _tag }) =>
        _tag === "CallerLeft" && mayBeInLog(state) ? { state, actions: [] } : undefined
      )
    },
    "answered a caller that is not waiting"
  ],
  "admits user proposals before its noop is applied": [
    { awaitsNoop: false, isGuarded: false, startsMax: 1 },
    "plain above"
  ],
  "does not wait for the drain": [
    { isDrained: ({ isClosed }) => isClosed, isGuarded: false },
    "plain above"
  ]
}

describe("the model check of the cutover (SPEC §12)", () => {
  it("finds no broken invariant in any reachable state", () => {
    const { events, states, steps, wrong } = search(rules)
    console.log(`cutover model: ${states} states, ${steps} steps`)
    expect([...wrong]).toEqual([])
    expect(states).toBe(154_163)
    expect([...events.keys()].sort()).toEqual(everyEvent)
  }, 120_000)

  it("finds only plaintext entries below the marker and sealed entries above it, even without AppendGuard's check of each append", () => {
    const { states, wrong } = search({ ...rules, isGuarded: false, usersMax: 1 })
    expect([...wrong]).toEqual([])
    expect(states).toBe(46_135)
  }, 120_000)

  it("finds no broken invariant when the node restarts with log entries that it has not applied yet", () => {
    const { events, states, wrong } = search({ ...rules, usersMax: 1, startsMax: 1 })
    expect([...wrong]).toEqual([])
    expect(states).toBe(59_365)
    expect(events.get("starts behind the log")).toBeGreaterThan(0)
  }, 120_000)

  for (const [name, [broken, wrong]] of Object.entries(bugs)) {
    it(`detects the planted bug in which the node ${name}`, () => {
      const result = search({ ...rules, usersMax: 1, ...broken }, wrong)
      expect([...result.wrong.keys()]).toContain(wrong)
    }, 120_000)
  }
})
