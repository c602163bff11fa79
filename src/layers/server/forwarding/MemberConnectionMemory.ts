/**
 * A `MemberConnection` between nodes in one process. It calls the other node's real RPC handlers directly,
 * without a socket. Each request still carries the header that identifies its recipient.
 *
 * Proof: `test/contracts/MemberConnection.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { MemberId } from "../../../domain/Ids.ts"
import { EndpointUnknown } from "../../../domain/server/api/Errors.ts"
import { NodeStatus } from "../../../services/node/NodeStatus.ts"
import {
  type Ask,
  type MemberCall,
  MemberConnection
} from "../../../services/server/MemberConnection.ts"
import * as Connection from "../../base/wire/Connection.ts"
import * as Handlers from "../rpc/Handlers.ts"
import type { MemoryMembers } from "./MemoryMembers.ts"

export interface Options {
  readonly members: MemoryMembers
}

export const layer = ({ members }: Options): Layer.Layer<MemberConnection, never, NodeStatus> =>
  Layer.effect(
    MemberConnection,
    Effect.gen(function* () {
      const status = yield* NodeStatus
      const { clusterId, memberId: self } = status.read()
      return MemberConnection.of({
        ask: <A, E>(member: MemberId, request: Ask<A, E>) =>
          Effect.gen(function* () {
            const node = members.isCut(self, member) ? undefined : members.at(member)
            if (node === undefined) return yield* new EndpointUnknown({})
            const addressee = { clusterId, memberId: member }
            const marked = Connection.marked(addressee, request(node))
            return yield* Connection.answered(`member ${member}`, marked)
          }) as MemberCall<A, E>
      })
    })
  )

/** Serves requests from the other members until the layer is released. */
export const served = ({ members }: Options): Layer.Layer<never, never, Handlers.Services> =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const { memberId } = (yield* NodeStatus).read()
      const node = yield* Handlers.clientInProcess("member")
      members.join(memberId, node)
      yield* Effect.addFinalizer(() => Effect.sync(() => members.leave(memberId, node)))
    })
  )
