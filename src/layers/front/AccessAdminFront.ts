/**
 * Provides `AccessAdmin` on any member. Changes are forwarded to the leader. Reads are served by this node
 * (SPEC §9, §21). Proof: `test/e2e/Access.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { AccessAdmin } from "../../services/administration/AccessAdmin.ts"
import type { QuiescenceBarrier } from "../../services/cutover/QuiescenceBarrier.ts"
import type { MemberConnection } from "../../services/front/MemberConnection.ts"
import type { NodeConfig } from "../../services/node/NodeConfig.ts"
import type { NodeStatus } from "../../services/node/NodeStatus.ts"
import * as Routes from "./Routes.ts"

const make = Effect.gen(function* () {
  const admin = yield* AccessAdmin
  const { leader } = yield* Routes.make
  return AccessAdmin.of({
    current: admin.current,
    isClosed: admin.isClosed,
    confirmed: admin.confirmed,
    fingerprint: admin.fingerprint,
    fileOf: admin.fileOf,
    saw: admin.saw,
    usersOf: admin.usersOf,
    unrecorded: admin.unrecorded,
    recorded: admin.recorded,
    record: (use) => leader("AccessSeen", use, admin.record(use)),
    add: (grant) => leader("AccessAdd", grant, admin.add(grant)),
    renewKey: (keyId) =>
      leader("AccessRenewKey", { keyId }, admin.renewKey(keyId), ({ fingerprint }) => fingerprint),
    remove: (name) => leader("AccessRemove", { name }, admin.remove(name)),
    open: leader("AccessOpen", undefined, admin.open)
  })
})

/** Adds forwarding and retries to the node's own `AccessAdmin`. */
export const layer: Layer.Layer<
  AccessAdmin,
  never,
  AccessAdmin | MemberConnection | NodeConfig | NodeStatus | QuiescenceBarrier
> = Layer.effect(AccessAdmin, make)
