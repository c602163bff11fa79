/**
 * Stops the nodes of an episode, and checks their exit codes and that their states are identical byte for
 * byte (SPEC §19: I2).
 *
 * The nodes first reach the same applied index. The leader stops last, so it cannot transfer leadership, and
 * no node applies another entry. States at different applied indexes are never reported as different.
 * Proof: `test/nemesis/Stopped.test.ts`.
 */
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import * as StoppedDisk from "../../scripts/processes/StoppedDisk.ts"
import * as Healing from "./Healing.ts"
import type { Nodes } from "./Nodes.ts"
import type { Operator } from "./Operator.ts"

/** How a node exited after SIGTERM. */
export interface End {
  readonly nodeName: string
  readonly code: number | null
}

/** A node's state on disk. `digest` covers every row. */
export interface State {
  readonly nodeName: string
  readonly appliedIndex: number
  readonly sealsNames: boolean
  readonly rowCount: number
  readonly digest: string
}

export interface Stopped {
  readonly ends: ReadonlyArray<End>
  readonly states: ReadonlyArray<State>
}

/** Waits until the nodes are idle, stops them, and reads their states from disk. */
export const stop = Effect.fnUntraced(function* (nodes: Nodes, operator: Operator) {
  const leader = yield* awaitAllApplied(nodes, operator).pipe(
    Healing.within("the members do not reach the same applied index")
  )
  const names = nodes.names()
  const others = names.filter((name) => name !== leader)
  const ends = [
    ...(yield* Effect.forEach(others, nodes.stop, { concurrency: "unbounded" })),
    yield* nodes.stop(leader)
  ]
  const states = yield* Effect.forEach(names, (nodeName) =>
    Effect.map(StoppedDisk.readState(nodes.directoryOf(nodeName), nodes.kekFile), (state) => ({
      nodeName,
      ...state
    }))
  )
  const stopped: Stopped = { ends, states }
  return stopped
})

/** Waits until every node has applied the leader's whole log, and returns the leader. */
const awaitAllApplied = (nodes: Nodes, operator: Operator) =>
  answered(
    Effect.map(operator.statuses, (statuses) => {
      const [leader, ...others] = statuses.filter(({ role }) => role === "Leader")
      const isSettled =
        leader !== undefined &&
        others.length === 0 &&
        statuses.length === nodes.names().length &&
        statuses.every(({ appliedIndex }) => appliedIndex === leader.lastIndex)
      return isSettled ? leader.nodeName : undefined
    })
  )

/** Returns one sentence for each violation. */
export const findings = ({ ends, states }: Stopped): ReadonlyArray<string> => [
  ...ends.flatMap(({ code, nodeName }) =>
    code === 0 ? [] : [`${nodeName} was stopped, and exited with code ${code}`]
  ),
  ...states.flatMap((state, at) => {
    const first = states.find(({ appliedIndex }) => appliedIndex === state.appliedIndex)!
    if (states.indexOf(first) === at || first.digest === state.digest) return []
    return [
      `${state.nodeName} and ${first.nodeName} hold different states at applied index ${state.appliedIndex} (${state.rowCount} and ${first.rowCount} rows)`
    ]
  })
]

/** Returns a reason to be undecided unless all states have the same applied index. */
export const undecided = ({ states }: Stopped): ReadonlyArray<string> => {
  const indexes = new Set(states.map(({ appliedIndex }) => appliedIndex))
  return indexes.size === 1
    ? []
    : [`the nodes ended at the applied indexes ${[...indexes].join(", ")}`]
}
