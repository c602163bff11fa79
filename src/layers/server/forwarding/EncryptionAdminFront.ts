/**
 * Provides `EncryptionAdmin` on any member. Changes are forwarded to the leader. During an election, a change
 * waits until there is a leader (SPEC §9, §13). The status comes from this node.
 *
 * An idempotent change is retried until its outcome is known. A retried rotation still replaces only one DEK.
 * Proof: `test/layers/server/forwarding/Forwarding.test.ts`,
 * `test/layers/server/forwarding/ForwardingLeftOpen.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { KeyPurpose } from "../../../domain/encryption/DataKey.ts"
import { RotationOutcomeUnknown } from "../../../domain/encryption/Errors.ts"
import * as ZeroSlot from "../../../domain/encryption/ZeroSlot.ts"
import { EncryptionAdmin } from "../../../services/encryption/EncryptionAdmin.ts"
import type { QuiescenceBarrier } from "../../../services/encryption/QuiescenceBarrier.ts"
import type { NodeConfig } from "../../../services/node/NodeConfig.ts"
import type { NodeStatus } from "../../../services/node/NodeStatus.ts"
import type { MemberConnection } from "../../../services/server/MemberConnection.ts"
import * as MemberKeyStatuses from "./MemberKeyStatuses.ts"
import * as RetryPolicies from "./RetryPolicies.ts"
import * as Routes from "./Routes.ts"

const make = Effect.gen(function* () {
  const admin = yield* EncryptionAdmin
  const { leader } = yield* Routes.make
  const { duringElection } = yield* RetryPolicies.make
  const activeDek = (purpose: KeyPurpose) => duringElection(admin.activeDek(purpose))
  const withStatuses = yield* MemberKeyStatuses.make
  return EncryptionAdmin.of({
    status: admin.status,
    readStatus: admin.readStatus,
    activeDek,
    enableStorageEnvelope: leader(
      "EnableStorageEnvelope",
      undefined,
      withStatuses(admin.enableStorageEnvelope)
    ),
    addSlot: (slot) =>
      Effect.andThen(
        Effect.fromResult(ZeroSlot.check(slot)),
        leader("SlotAdd", { slot }, admin.addSlot(slot))
      ),
    removeSlots: (names) =>
      leader("SlotsRemove", { names }, withStatuses(admin.removeSlots(names))),
    rotateDek: Effect.fnUntraced(function* ({ purpose, ...options }) {
      // Choose the key to replace once, before the first attempt. Otherwise a retry could rotate a second
      // time, and replace the key that the first attempt created.
      const replaces = options.replaces ?? (yield* activeDek(purpose))
      const request = { purpose, replaces }
      return yield* leader("RotateDek", request, admin.rotateDek(request)).pipe(
        Effect.catchTag("LeaderLost", ({ cause }) =>
          Effect.fail(new RotationOutcomeUnknown({ ...request, cause }))
        )
      )
    })
  })
})

/** Adds forwarding and retries to the node's own `EncryptionAdmin`. */
export const layer: Layer.Layer<
  EncryptionAdmin,
  never,
  EncryptionAdmin | MemberConnection | NodeConfig | NodeStatus | QuiescenceBarrier
> = Layer.effect(EncryptionAdmin, make)
