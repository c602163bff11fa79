/**
 * I11 is checked after each turn, and on every node at the end of a run (SPEC §19). The tests plant barriers
 * that stay closed on a node that does not lead.
 */
import { expect, it } from "vitest"
import type { Term } from "../../src/domain/Ids.ts"
import { Cutover } from "../../src/services/encryption/Cutover.ts"
import { QuiescenceBarrier } from "../../src/services/encryption/QuiescenceBarrier.ts"
import { RaftEngine } from "../../src/services/replication/RaftEngine.ts"
import { seen, swap } from "../support/SwappedLayers.ts"
import { BarrierOpens } from "./invariants/BarrierOpens.ts"
import { both, patched, swapped } from "./PlantedServices.ts"
import type { Program } from "./Program.ts"
import { simulate } from "./Simulation.ts"

const shutBehindLeader = swapped(() => {
  const node: { engine?: RaftEngine["Service"]; isShut: boolean } = { isShut: false }
  return [
    seen(RaftEngine, (engine) => {
      node.engine = engine
    }),
    swap(QuiescenceBarrier, (barrier) => ({
      ...barrier,
      open: () => {
        // The barrier stays closed if the node leads again, as it may after a rewrite's rolling copies.
        node.isShut ||= node.engine?.status().role !== "Leader"
        if (!node.isShut) barrier.open()
      }
    })),
    swap(Cutover, (cutover) => ({
      ...cutover,
      state: () => (node.isShut ? { _tag: "Draining" as const, term: 1 as Term } : cutover.state())
    }))
  ]
})

/** The only fault cuts off the leader as it appends the marker, until the others have elected a successor. */
const programOf = (seed: number): Program => ({
  ...{ seed, founders: 3, spares: 0, mode: "safety", isCopied: false },
  pace: {
    horizonMillis: 2_000,
    preemptedOnceIn: 1_000,
    messageBytesMax: 65_536,
    preVote: true,
    writeMillis: [1, 1, 1],
    operatorMillis: 0
  },
  faults: [{ atMillis: 0, step: "appending", fault: { kind: "partition", node: 0, millis: 1_000 } }]
})

it.each([1, 2, 3, 4, 5, 6, 7, 8])(
  "the simulator reports a quiescence barrier that stays closed on a former leader (seed %i)",
  (seed) => {
    expect(simulate(programOf(seed), shutBehindLeader).violation).toMatch(/^I11/)
  }
)

it("the same program violates nothing without that bug", () => {
  expect(simulate(programOf(1)).violation).toBeUndefined()
})

/** These barriers only look closed, so they hold up no write, and the run reaches its end. */
const shutOnFollowers = swapped(() => {
  let isFollower = () => false
  return [
    seen(RaftEngine, (engine) => {
      isFollower = () => engine.status().role === "Follower"
    }),
    swap(QuiescenceBarrier, (barrier) => ({
      ...barrier,
      state: () => (isFollower() ? { ...barrier.state(), isClosed: true } : barrier.state())
    }))
  ]
})

it("the end of a run reports a follower's closed barrier that no turn has revealed", () => {
  const blindTurns = patched(BarrierOpens, "turned", () => () => {})
  const { violation } = simulate({ ...programOf(1), faults: [] }, both(shutOnFollowers, blindTurns))
  expect(violation).toMatch(/^I11.*in the end, the barrier of every node is open/)
})
