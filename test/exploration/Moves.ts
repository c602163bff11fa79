/** The moves that the search tries in every state. */

import * as Machine from "../../src/domain/encryption/cutover/CutoverMachine.ts"
import { ids } from "../spec/CoreFounding.ts"
import { mayBeInLog } from "../support/CutoverStates.ts"
import type { Bounds, Budget } from "./Bounds.ts"
import type { Cluster } from "./Cluster.ts"
import type { Action } from "./NodeInput.ts"
import type { NodeState } from "./NodeStates.ts"

export interface Move {
  readonly text: string
  /** Whether the move is worth trying. Does not change the cluster. */
  readonly isEnabled: (cluster: Cluster) => boolean
  /** Changes the cluster. Returns false if a node refuses the move, and the state is then discarded. */
  readonly make: (cluster: Cluster) => boolean
}

interface LocalMove {
  readonly action: Action
  readonly text: string
  readonly budget?: keyof Budget
  readonly isEnabled: (node: NodeState) => boolean
}

const localMoves: ReadonlyArray<LocalMove> = [
  {
    action: "admit",
    text: "admits a write",
    budget: "writes",
    isEnabled: ({ view }) => view.isIntakeOpen
  },
  {
    action: "batch",
    text: "reads the wrap flag and proposes the write",
    isEnabled: ({ view }) => view.queue.length > 0
  },
  {
    action: "rotate",
    text: "proposes a rotation of the raft DEK",
    budget: "rotations",
    isEnabled: ({ view }) => view.isIntakeOpen
  },
  {
    action: "accept",
    text: "appends or refuses its next proposal",
    isEnabled: ({ view }) => view.inbox.length > 0
  },
  {
    action: "apply",
    text: "applies an entry",
    isEnabled: ({ view }) => view.applied < view.commit
  },
  {
    action: "begin",
    text: "begins a cutover",
    budget: "cutovers",
    isEnabled: ({ view }) => view.isIntakeOpen
  },
  {
    action: "drained",
    text: "ends the drain",
    isEnabled: ({ machine }) => machine._tag === "Draining"
  },
  {
    action: "drainTimesOut",
    text: "times out the drain",
    isEnabled: ({ machine }) => machine._tag === "Draining"
  },
  {
    action: "callerTimesOut",
    text: "times out the cutover's caller",
    isEnabled: ({ machine }) => mayBeInLog(machine)
  },
  {
    action: "callerLeaves",
    text: "loses the cutover's caller",
    isEnabled: ({ machine }) => Machine.isInFlight(machine)
  },
  {
    action: "compact",
    text: "compacts its log",
    budget: "compactions",
    isEnabled: ({ durableIndex, view }) => view.applied > durableIndex
  }
]

/**
 * Lists the moves within `bounds`. Nodes 2 and 3 start in mirrored states, so each history in which node 3
 * wins the first election mirrors one in which node 2 does. `usesSymmetry` leaves the former out.
 */
export function within(bounds: Bounds, { usesSymmetry = true } = {}): ReadonlyArray<Move> {
  const entriesMax = bounds.terms + bounds.cutovers + bounds.writes + bounds.rotations
  const byNode = ids.flatMap((id) => [
    ...localMoves.map((move) => localMove(id, move, bounds)),
    stepDown(id, bounds),
    acknowledge(id),
    ...Array.from({ length: entriesMax }, (_, at) => crash(id, at + 1, bounds)),
    ...ids
      .filter((peer) => peer !== id)
      .flatMap((peer) => [
        replicate(id, peer),
        delay(id, peer, bounds),
        elect(id, peer, { ...bounds, usesSymmetry })
      ])
  ])
  return [...byNode, deliverDelayed]
}

const localMove = (id: number, move: LocalMove, bounds: Bounds): Move => {
  const { action, budget, isEnabled, text } = move
  return {
    text: `node ${id} ${text}`,
    isEnabled: (cluster) =>
      isEnabled(cluster.node(id)) &&
      (budget === undefined || cluster.spent(budget) < bounds[budget]),
    make: (cluster) => {
      if (budget !== undefined) cluster.spend(budget)
      return cluster.act(id, action) !== undefined
    }
  }
}

const stepDown = (id: number, { terms }: Bounds): Move => ({
  text: `node ${id} steps down`,
  isEnabled: (cluster) => cluster.node(id).view.leads && cluster.node(id).view.term < terms,
  make: (cluster) => cluster.act(id, "stepDown") !== undefined
})

const acknowledge = (id: number): Move => ({
  text: `the acknowledgement of node ${id} arrives`,
  isEnabled: (cluster) => cluster.acknowledgementOf(id) !== undefined,
  make: (cluster) => {
    cluster.acknowledge(id)
    return true
  }
})

const crash = (id: number, appliedIndex: number, { crashes }: Bounds): Move => ({
  text: `node ${id} crashes and restarts with applied index ${appliedIndex}`,
  isEnabled: (cluster) => {
    const { durableIndex, view } = cluster.node(id)
    const isOnDisk = durableIndex <= appliedIndex && appliedIndex <= view.applied
    return isOnDisk && cluster.spent("crashes") < crashes
  },
  make: (cluster) => {
    cluster.spend("crashes")
    cluster.crash(id, appliedIndex)
    return true
  }
})

const replicate = (leader: number, follower: number): Move => ({
  text: `node ${leader} replicates to node ${follower}`,
  isEnabled: (cluster) => cluster.node(leader).view.leads,
  make: (cluster) => {
    cluster.replicate(leader, follower)
    return true
  }
})

const delay = (leader: number, follower: number, { delays }: Bounds): Move => ({
  text: `node ${leader} sends node ${follower} an append that is delayed`,
  isEnabled: (cluster) =>
    cluster.node(leader).view.leads && !cluster.hasDelayed && cluster.spent("delays") < delays,
  make: (cluster) => {
    cluster.spend("delays")
    return cluster.delay(leader, follower)
  }
})

const deliverDelayed: Move = {
  text: "the delayed append arrives",
  isEnabled: (cluster) => cluster.hasDelayed,
  make: (cluster) => {
    cluster.deliverDelayed()
    return true
  }
}

const elect = (
  candidate: number,
  voter: number,
  { terms, usesSymmetry }: { readonly terms: number; readonly usesSymmetry: boolean }
): Move => ({
  text: `node ${candidate} is elected by node ${voter}`,
  isEnabled: (cluster) => {
    const { leads, term } = cluster.node(candidate).view
    if (leads || term >= terms) return false
    return !usesSymmetry || candidate !== 3 || ids.some((id) => cluster.node(id).view.term > 1)
  },
  make: (cluster) => cluster.elect(candidate, voter, terms)
})
