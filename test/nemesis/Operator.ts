/**
 * The operator of an episode's cluster: reads node statuses, finds the leader, and sends admin commands.
 *
 * Every request has a time-out, and a node that does not answer in time is skipped.
 */
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import type { Client } from "../../scripts/processes/PlainClient.ts"
import type { NodeName } from "../../src/domain/Ids.ts"
import type { NodeStatus } from "../../src/domain/server/api/AdminApi.ts"
import type { SeededNumbers } from "../support/SeededNumbers.ts"
import type { Nodes } from "./Nodes.ts"
import * as NodeWay from "./NodeWay.ts"

const answerMillisMax = 700
const retryMillis = 50

export type Operator = Effect.Success<ReturnType<typeof make>>

export const make = Effect.fnUntraced(function* (nodes: Nodes, numbers: SeededNumbers) {
  const way = yield* NodeWay.make({ endpoints: nodes.endpoints, below: numbers.below })

  const statusOf = (nodeName: string) =>
    way
      .call(({ call }) => call("AdminStatus"), nodes.endpointOf(nodeName))
      .pipe(Effect.timeout(answerMillisMax), Effect.option)

  /** The statuses of the nodes that answer. */
  const statuses: Effect.Effect<ReadonlyArray<NodeStatus>> = Effect.suspend(() =>
    Effect.forEach(nodes.names().filter(nodes.isRunning), statusOf, { concurrency: "unbounded" })
  ).pipe(
    Effect.map((all) => all.flatMap((status) => (status._tag === "Some" ? [status.value] : [])))
  )
  /** The node that reports itself as leader in the highest term. */
  const leader = Effect.map(
    statuses,
    (all) =>
      all.filter(({ role }) => role === "Leader").toSorted((a, b) => b.term - a.term)[0]?.nodeName
  )
  /** Retries a command at random nodes until it succeeds. Returns `undefined` if it was already done. */
  const order = <A, E extends { readonly _tag: string }>(
    command: (client: Client) => Effect.Effect<A, E>,
    isDone: (failure: E) => boolean = () => false
  ): Effect.Effect<A | undefined> =>
    Effect.gen(function* () {
      for (;;) {
        const result = yield* Effect.result(way.call(command))
        if (result._tag === "Success") return result.success
        if (isDone(result.failure as E)) return undefined
        yield* Effect.sleep(retryMillis)
      }
    })
  return {
    ...{ way, statuses, leader, order },
    /** Retries until the leader confirms that the node is not a member. */
    removed: (nodeName: NodeName) =>
      order(
        (client) => client.call("MemberRemove", { nodeName }),
        ({ _tag }) => _tag === "MemberUnknown"
      )
  }
})

/** Polls until the condition is true. */
export const until = <R>(
  condition: Effect.Effect<boolean, never, R>
): Effect.Effect<void, never, R> =>
  Effect.asVoid(answered(Effect.map(condition, (isTrue) => (isTrue ? true : undefined))))
