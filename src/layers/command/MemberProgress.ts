/**
 * How far members are with what a command waits for, as their status tells it.
 *
 * Members of earlier releases tell less: then nobody knows. Proof: `test/layers/command/Progress.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { NodeStatus } from "../../domain/api/AdminApi.ts"
import type { NodeName } from "../../domain/Ids.ts"
import type * as RpcClientSocket from "../client/RpcClientSocket.ts"
import type * as Progress from "./Progress.ts"

type Look = Progress.Seen | undefined

/** Of all members that are at it still. */
export const passOf = (statuses: ReadonlyArray<NodeStatus>, name: "audit" | "scrub"): Look => {
  const passes = statuses.flatMap(({ [name]: pass }) => (pass === undefined ? [] : [pass]))
  if (passes.length === 0) return undefined
  return {
    unit: "rows",
    done: passes.reduce((count, { seenCount }) => count + seenCount, 0),
    total: passes.reduce((count, { rowCount }) => count + rowCount, 0),
    totalIs: "about"
  }
}

/** How much of the log a node has. Until it has the state that the log begins with nobody knows. */
export const logOf = (statuses: ReadonlyArray<NodeStatus>, name: NodeName): Look => {
  const own = statuses.find(({ nodeName }) => nodeName === name)
  if (own === undefined || own.lastIndex === 0) return undefined
  const total = Math.max(...statuses.map(({ commitIndex }) => commitIndex))
  return { unit: "entries", done: own.lastIndex, total }
}

/** Asks the cluster, and looks at what it has answered. */
export const look = (
  client: Pick<RpcClientSocket.Client, "status" | "statusSurvey">,
  of: (statuses: ReadonlyArray<NodeStatus>) => Look
) =>
  Effect.map(
    Effect.all([client.status, client.statusSurvey], { concurrency: "unbounded" }),
    ([asked, others]) => of([asked, ...others])
  )
