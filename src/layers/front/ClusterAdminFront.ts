/**
 * The administration of the cluster as its users call it, at a node that may not lead: changes go to the
 * leader, and an election is a pause (SPEC §9, §13). The list is this node's own.
 * Proof: `test/layers/front/Forwarding.test.ts`, `test/layers/administration/ClusterAdmin.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { PayloadOf } from "../../domain/api/Operations.ts"
import * as Endpoint from "../../domain/Endpoint.ts"
import { type AddRequest, ClusterAdmin } from "../../services/administration/ClusterAdmin.ts"
import type { QuiescenceBarrier } from "../../services/cutover/QuiescenceBarrier.ts"
import type { MemberConnection } from "../../services/front/MemberConnection.ts"
import type { NodeConfig } from "../../services/node/NodeConfig.ts"
import type { NodeStatus } from "../../services/node/NodeStatus.ts"
import * as Routes from "./Routes.ts"

const make = Effect.gen(function* () {
  const admin = yield* ClusterAdmin
  const { leader } = yield* Routes.make
  return ClusterAdmin.of({
    members: admin.members,
    readMembers: admin.readMembers,
    add: (request) => leader("MemberAdd", forwarded(request), admin.add(request)),
    promote: (nodeName) => leader("MemberPromote", { nodeName }, admin.promote(nodeName)),
    remove: (nodeName) => leader("MemberRemove", { nodeName }, admin.remove(nodeName)),
    raiseLevel: leader("UpgradeFinish", undefined, admin.raiseLevel),
    transferLeadership: (nodeName) =>
      leader("LeaderTransfer", { nodeName }, admin.transferLeadership(nodeName))
  })
})

const forwarded = ({
  address,
  introduction,
  learner,
  nodeName
}: AddRequest): PayloadOf<"MemberAdd"> => {
  const asked = { nodeName, learner, address: Endpoint.format(address) }
  const pin = introduction?.pin
  return pin === undefined ? asked : { ...asked, introduced: { ...introduction!, pin } }
}

/** Stands in front of the administration that it requires. */
export const layer: Layer.Layer<
  ClusterAdmin,
  never,
  ClusterAdmin | MemberConnection | NodeConfig | NodeStatus | QuiescenceBarrier
> = Layer.effect(ClusterAdmin, make)
