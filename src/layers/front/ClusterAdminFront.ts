/**
 * Provides `ClusterAdmin` on any member. Changes are forwarded to the leader. During an election, a change
 * waits until there is a leader (SPEC §9, §13). The list of members comes from this node.
 * Proof: `test/layers/front/Forwarding.test.ts`, `test/layers/administration/ClusterAdmin.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { PayloadOf } from "../../domain/api/Operations.ts"
import { CapabilityCheckFailed } from "../../domain/capability/Errors.ts"
import * as Formats from "../../domain/capability/Formats.ts"
import * as Endpoint from "../../domain/Endpoint.ts"
import type { NodeName } from "../../domain/Ids.ts"
import { type AddRequest, ClusterAdmin } from "../../services/administration/ClusterAdmin.ts"
import { LevelLimit } from "../../services/administration/LevelLimit.ts"
import type { QuiescenceBarrier } from "../../services/cutover/QuiescenceBarrier.ts"
import type { EncryptionAdmin } from "../../services/encryption/EncryptionAdmin.ts"
import type { MemberConnection } from "../../services/front/MemberConnection.ts"
import type { NodeConfig } from "../../services/node/NodeConfig.ts"
import type { NodeStatus } from "../../services/node/NodeStatus.ts"
import * as MemberKeyStatuses from "./MemberKeyStatuses.ts"
import * as Routes from "./Routes.ts"

const make = Effect.gen(function* () {
  const admin = yield* ClusterAdmin
  const { leader } = yield* Routes.make
  const withStatuses = yield* MemberKeyStatuses.make
  const ownLevel = yield* LevelLimit
  /**
   * Checks that `raiseLevel` reached the highest level that this node supports. A leader on an earlier
   * release raises the level only as far as that release supports, and still reports success.
   */
  const requireOwnLevel = ({ level }: { readonly level: number }) => {
    if (level >= ownLevel) return Effect.void
    const { name: format, version: needed } = Formats.ofLevel(ownLevel)[0]!
    const nodeName =
      admin.members().find(({ isLeader }) => isLeader)?.nodeName ?? ("leader" as NodeName)
    const reason = { _tag: "FormatTooOld", format, needed, understood: level } as const
    return Effect.fail(new CapabilityCheckFailed({ nodes: [{ nodeName, reason }], level }))
  }
  return ClusterAdmin.of({
    members: admin.members,
    readMembers: admin.readMembers,
    add: (request) => leader("MemberAdd", payloadOf(request), admin.add(request)),
    promote: (nodeName) => leader("MemberPromote", { nodeName }, admin.promote(nodeName)),
    remove: (nodeName) => leader("MemberRemove", { nodeName }, admin.remove(nodeName)),
    removeWith: (request) =>
      leader(
        "MemberRemove",
        request,
        admin.removeWith?.(request) ?? admin.remove(request.nodeName)
      ),
    raiseLevel: Effect.tap(
      leader("UpgradeFinish", undefined, withStatuses(admin.raiseLevel)),
      requireOwnLevel
    ),
    transferLeadership: (nodeName) =>
      leader("LeaderTransfer", { nodeName }, admin.transferLeadership(nodeName))
  })
})

const payloadOf = ({
  address,
  introduction,
  learner,
  nodeName
}: AddRequest): PayloadOf<"MemberAdd"> => {
  const payload = { nodeName, learner, address: Endpoint.format(address) }
  const pin = introduction?.pin
  return pin === undefined ? payload : { ...payload, introduced: { ...introduction!, pin } }
}

/** Adds forwarding and retries to the node's own `ClusterAdmin`. */
export const layer: Layer.Layer<
  ClusterAdmin,
  never,
  ClusterAdmin | EncryptionAdmin | MemberConnection | NodeConfig | NodeStatus | QuiescenceBarrier
> = Layer.effect(ClusterAdmin, make)
