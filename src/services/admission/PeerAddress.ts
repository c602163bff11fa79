/**
 * Where this node is reached by its peers, and where it listens for them, which may be another address: of
 * all interfaces, or behind one that is mapped. `undefined` if it has none and can have none.
 *
 * Known once the state is loaded: a member's address is in the state.
 */
import * as Context from "effect/Context"
import type { Endpoint } from "../../domain/Endpoint.ts"

export class PeerAddress extends Context.Service<
  PeerAddress,
  {
    readonly address: Endpoint | undefined
    readonly listen: Endpoint | undefined
    /** The state knows that this node is no member any more, so nobody will dial it. */
    readonly isRemoved?: boolean
  }
>()("sealog/PeerAddress") {}
