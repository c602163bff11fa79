/**
 * The RPC handlers for cluster membership. Changes are delegated to `ClusterAdmin` (SPEC §15).
 *
 * Proof: `test/e2e/Members.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Endpoint from "../../../domain/Endpoint.ts"
import { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import {
  InvitationRefused,
  NewcomerUnknown,
  NodeNotIntroduced
} from "../../../domain/membership/members/Errors.ts"
import * as Members from "../../../domain/membership/members/Members.ts"
import * as MembershipVerdict from "../../../domain/membership/members/MembershipVerdict.ts"
import { isAmple } from "../../../domain/replication/engine/SpaceBudget.ts"
import { type MemberStatus as Answer, MemberApi } from "../../../domain/server/api/MemberApi.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { ClusterAdmin, type MemberStatus } from "../../../services/membership/ClusterAdmin.ts"
import { Invitations } from "../../../services/node/Invitations.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { NodeStatus } from "../../../services/node/NodeStatus.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { Newcomers } from "../../../services/replication/Newcomers.ts"
import { FreeSpace } from "../../../services/storage/FreeSpace.ts"
import { KeyExpiry } from "../../../services/store/KeyExpiry.ts"
import { Replica } from "../../../services/store/Replica.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import { ConnectionKind } from "./ConnectionKind.ts"
import * as Requests from "./Requests.ts"

export const layer = MemberApi.toLayer(
  Effect.gen(function* () {
    const admin = yield* ClusterAdmin
    const config = yield* NodeConfig
    const { memberExpire, ownMillis } = yield* KeyExpiry
    const space = yield* FreeSpace
    const { counters } = yield* Telemetry
    const node = yield* NodeStatus
    const invitations = Option.getOrUndefined(yield* Effect.serviceOption(Invitations))
    const newcomers = Option.getOrUndefined(yield* Effect.serviceOption(Newcomers))
    const applied = Option.getOrUndefined(yield* Effect.serviceOption(AppliedState))
    const { caughtUp } = yield* Replica
    const { serve } = yield* Requests.make
    /** Whether this node could take over as leader: it can store writes, and may stand for election. */
    const canLead = () => {
      const { candidacyRenounced, damage, halted } = node.read()
      const mayCampaign = candidacyRenounced === undefined && halted === undefined
      const canWrite = !counters.isLogDeleted && isAmple(space.freeBytes(), config)
      return mayCampaign && damage === undefined && canWrite
    }
    /**
     * Looks up whether a newcomer is a member. Before the lookup, this node tries to catch up with the
     * leader. A removal is final, so a node that already knows of the newcomer's removal answers without
     * catching up.
     */
    const standingOf = (newcomer: Parameters<typeof MembershipVerdict.standingOf>[1]) =>
      Effect.gen(function* () {
        const readStanding = () =>
          MembershipVerdict.standingOf(applied?.members ?? Members.empty, newcomer)
        if (readStanding() !== "removed") {
          yield* Effect.ignore(RunningClock.timeoutOption(caughtUp, config.capabilityTimeoutMillis))
        }
        return { standing: readStanding() }
      })

    return MemberApi.of({
      MemberList: () => Effect.sync(() => admin.members().map(answerOf)),
      MemberClock: (_, request) => serve(request, Effect.sync(ownMillis)),
      MemberExpire: ({ keys }, request) => serve(request, memberExpire(keys)),
      MemberRoom: (_, request) =>
        serve(
          request,
          Effect.sync(() => ({ canLead: canLead() }))
        ),
      MemberStanding: (newcomer, request) => serve(request, standingOf(newcomer)),
      MemberAccept: ({ id: memberId, nodeName }) =>
        Effect.gen(function* () {
          // Only this node's own operator may accept a newcomer, so refuse a request that came from a member.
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
          // The field `introduced` holds the new node's introduction. Trust it only if a member sent this
          // request, because that member issued the invitation and has verified the introduction. A client
          // could send a forged introduction.
          const isProven = kind === "member" && introduced !== undefined
          const introduction =
            isProven && endpoint !== undefined
              ? { ...introduced, nodeName, address: endpoint, listDigest: undefined }
              : undefined
          // Clients validate the address, so an invalid address is rare. Report it as `NodeNotIntroduced`,
          // because no node can have introduced itself with that address.
          return endpoint === undefined
            ? Effect.fail(new NodeNotIntroduced({ nodeName, address }))
            : serve(request, admin.add({ nodeName, learner, address: endpoint, introduction }))
        }),
      MemberPromote: ({ nodeName }, request) => serve(request, admin.promote(nodeName)),
      MemberRemove: (removal, request) =>
        serve(request, admin.removeWith?.(removal) ?? admin.remove(removal.nodeName)),
      LeaderTransfer: ({ nodeName }, request) => serve(request, admin.transferLeadership(nodeName))
    })
  })
)

/** Omits the `undefined` fields, as the RPC schema requires. */
function answerOf({ address, endpoint, lag, match, ...requiredFields }: MemberStatus): Answer {
  return {
    ...requiredFields,
    ...(address === undefined ? {} : { address }),
    ...(endpoint === undefined ? {} : { endpoint }),
    ...(match === undefined ? {} : { match }),
    ...(lag === undefined ? {} : { lag })
  }
}
