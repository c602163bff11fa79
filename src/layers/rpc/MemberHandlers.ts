/**
 * The administration of the cluster behind RPC: each handler calls one method of `ClusterAdmin`
 * (SPEC §15). Proof: `test/e2e/Members.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { type MemberStatus as Answer, MemberApi } from "../../domain/api/MemberApi.ts"
import * as Endpoint from "../../domain/Endpoint.ts"
import { isAmple } from "../../domain/engine/SpaceBudget.ts"
import { AccessDenied } from "../../domain/grants/Errors.ts"
import {
  InvitationRefused,
  NewcomerUnknown,
  NodeNotIntroduced
} from "../../domain/members/Errors.ts"
import * as Members from "../../domain/members/Members.ts"
import * as Standing from "../../domain/members/Standing.ts"
import { ClusterAdmin, type MemberStatus } from "../../services/administration/ClusterAdmin.ts"
import { Invitations } from "../../services/admission/Invitations.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { NodeStatus } from "../../services/node/NodeStatus.ts"
import { Newcomers } from "../../services/peer/Newcomers.ts"
import { Replica } from "../../services/requests/Replica.ts"
import { FreeSpace } from "../../services/storage/FreeSpace.ts"
import { ConnectionKind } from "./ConnectionKind.ts"
import * as Requests from "./Requests.ts"

export const layer = MemberApi.toLayer(
  Effect.gen(function* () {
    const admin = yield* ClusterAdmin
    const config = yield* NodeConfig
    const space = yield* FreeSpace
    const node = yield* NodeStatus
    const invitations = Option.getOrUndefined(yield* Effect.serviceOption(Invitations))
    const newcomers = Option.getOrUndefined(yield* Effect.serviceOption(Newcomers))
    const { serve } = yield* Requests.make
    const standingOf = yield* makeStandingOf
    /** There is room for writes on its disk, and it campaigns when it is asked to. */
    const canLead = () => {
      const { candidacyRenounced, halted } = node.read()
      const mayCampaign = candidacyRenounced === undefined && halted === undefined
      return mayCampaign && isAmple(space.freeBytes(), config)
    }

    return MemberApi.of({
      MemberList: () => Effect.sync(() => admin.members().map(answerOf)),
      MemberRoom: (_, request) =>
        serve(
          request,
          Effect.sync(() => ({ canLead: canLead() }))
        ),
      MemberStanding: (newcomer, request) => serve(request, standingOf(newcomer)),
      MemberAccept: ({ id: memberId, nodeName }) =>
        Effect.gen(function* () {
          // The operator of another node is not that of this one.
          if ((yield* ConnectionKind) === "member") {
            return yield* Effect.die(new AccessDenied({ reason: "operator" }))
          }
          const { id } = yield* newcomers?.accept(nodeName, memberId) ??
            Effect.fail(new NewcomerUnknown({ nodeName, memberIds: [] }))
          return { id }
        }),
      MemberInvite: () =>
        invitations?.invite ?? Effect.fail(new InvitationRefused({ reason: "noPeerAddress" })),
      MemberAdd: ({ address, introduced, learner, nodeName }, request) =>
        Effect.flatMap(ConnectionKind, (kind) => {
          const endpoint = Endpoint.parse(address)
          // Only the member that has invited the node has seen what it proved.
          const isProven = kind === "member" && introduced !== undefined
          const introduction =
            isProven && endpoint !== undefined
              ? { ...introduced, nodeName, address: endpoint, listDigest: undefined }
              : undefined
          // Clients check it; no node is at what is no address.
          return endpoint === undefined
            ? Effect.fail(new NodeNotIntroduced({ nodeName, address }))
            : serve(request, admin.add({ nodeName, learner, address: endpoint, introduction }))
        }),
      MemberPromote: ({ nodeName }, request) => serve(request, admin.promote(nodeName)),
      MemberRemove: ({ nodeName }, request) => serve(request, admin.remove(nodeName)),
      LeaderTransfer: ({ nodeName }, request) => serve(request, admin.transferLeadership(nodeName))
    })
  })
)

/**
 * By the newest rows that this node can have: it catches up first if there is a leader. A removal is final,
 * and needs no newer rows.
 */
const makeStandingOf = Effect.gen(function* () {
  const applied = Option.getOrUndefined(yield* Effect.serviceOption(AppliedState))
  const replica = yield* Replica
  const { capabilityTimeoutMillis } = yield* NodeConfig
  return (newcomer: Parameters<typeof Standing.standingOf>[1]) =>
    Effect.gen(function* () {
      const look = () => Standing.standingOf(applied?.members ?? Members.empty, newcomer)
      if (look() !== "removed") {
        yield* Effect.ignore(Effect.timeout(replica.caughtUp, capabilityTimeoutMillis))
      }
      return { standing: look() }
    })
})

/** On the wire what is not known is absent. */
function answerOf({ address, endpoint, lag, match, ...known }: MemberStatus): Answer {
  return {
    ...known,
    ...(address === undefined ? {} : { address }),
    ...(endpoint === undefined ? {} : { endpoint }),
    ...(match === undefined ? {} : { match }),
    ...(lag === undefined ? {} : { lag })
  }
}
