/**
 * The identity, role and progress of this node, as `sealog status` shows them.
 *
 * Proof: `test/layers/library/values/Kv.test.ts`, `test/layers/server/forwarding/Forwarding.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import { textOf } from "../../domain/replication/engine/Readiness.ts"
import type { NodeStatus as Shape } from "../../domain/server/api/AdminApi.ts"

/** The fields of the status that a node keeps in memory, and that a request may need. */
type Brief = Pick<Shape, "appliedIndex" | "leader" | "level" | "memberId">

/** The answer to a readiness probe. */
export interface NodeReadiness {
  /** Whether you should send requests to this node. */
  readonly isReady: boolean
  /** The line that `/readyz` answers: `ok`, or why the node is not ready. */
  readonly reason: string
}

/** Reports this node's identity, role and position in the log, as `sealog status` shows them. */
export class NodeStatus extends Context.Service<
  NodeStatus,
  {
    /** Returns the current status, without asking another node. It also works after the node has halted. */
    readonly read: () => Shape
    /** Returns the field `unready` without the cost of `read`. Only a test double may omit it. */
    readonly unready?: () => Shape["unready"]
    /** Returns a few fields without the cost of `read`. Only a test double may omit it. */
    readonly brief?: () => Brief
    /** Returns the answer of `/readyz`. If a layer omits it, the field `unready` alone decides. */
    readonly readiness?: () => NodeReadiness
  }
>()("sealog/NodeStatus") {
  /** The current status of this node. */
  static readonly status: Effect.Effect<Shape, never, NodeStatus> = NodeStatus.useSync((node) =>
    node.read()
  )
  /** Whether this node is ready for requests, and why not, as `/readyz` of `sealog serve` answers. */
  static readonly readiness: Effect.Effect<NodeReadiness, never, NodeStatus> = NodeStatus.useSync(
    (node) => {
      if (node.readiness !== undefined) return node.readiness()
      const unready = unreadyOf(node)
      return { isReady: unready === undefined, reason: unready ? textOf(unready) : "ok" }
    }
  )
}

/** Returns why the node is not ready. Reads the whole status only if the service has no cheaper way. */
export const unreadyOf = (node: NodeStatus["Service"]): Shape["unready"] =>
  node.unready === undefined ? node.read().unready : node.unready()

/** Returns the fields that a request may need. The whole status costs a read of the stores' statistics. */
export const briefOf = (node: NodeStatus["Service"]): Brief =>
  node.brief === undefined ? node.read() : node.brief()
