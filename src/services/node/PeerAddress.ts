/**
 * The address at which peers reach this node, and the address on which it listens for them. The two differ if
 * the node listens on all interfaces or behind a port mapping. Both are `undefined` for a node without peers.
 *
 * A member's address is stored in the replicated state. The node therefore knows its own address only after
 * it has loaded the state.
 */
import * as Context from "effect/Context"
import type { Endpoint } from "../../domain/Endpoint.ts"

export class PeerAddress extends Context.Service<
  PeerAddress,
  {
    readonly address: Endpoint | undefined
    readonly listen: Endpoint | undefined
    /** True if the state shows that this node was removed, so no peer will dial it. */
    readonly isRemoved?: boolean
  }
>()("sealog/PeerAddress") {}
