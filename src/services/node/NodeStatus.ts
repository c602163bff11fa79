/** The identity, role and progress of this node, as `sealog status` shows them. */
import * as Context from "effect/Context"
import type { NodeStatus as Shape } from "../../domain/api/AdminApi.ts"

export class NodeStatus extends Context.Service<NodeStatus, { readonly read: () => Shape }>()(
  "sealog/NodeStatus"
) {}
