/**
 * Admits a new data directory by founding a cluster in which it is the only voter (SPEC §3).
 *
 * Proof: `test/layers/admission/Opening.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import type * as Endpoint from "../../domain/Endpoint.ts"
import type { ClusterId, MemberId } from "../../domain/Ids.ts"
import { Admission } from "../../services/admission/Admission.ts"
import { Csprng } from "../../services/node/Csprng.ts"
import { NodeIdentity } from "../../services/storage/NodeIdentity.ts"

export interface Options {
  /** The address at which future peers will reach the node. */
  readonly address?: Endpoint.Endpoint | undefined
  /** Whether to record the node's key fingerprint (pin) at once. Cluster levels above the first need pins. */
  readonly isPinned?: boolean
}

export const layer = ({ address, isPinned = false }: Options = {}) =>
  Layer.effect(
    Admission,
    Effect.gen(function* () {
      const csprng = yield* Csprng
      const memberId = 1 as MemberId
      const identity = Option.getOrUndefined(yield* Effect.serviceOption(NodeIdentity))
      const pin = isPinned ? identity?.pin : undefined
      return Admission.of({
        admit: (node) =>
          Effect.sync(() => ({
            clusterId: csprng.bytes(16).toString("hex") as ClusterId,
            memberId,
            founding: [{ id: memberId, ...node, address, pin }],
            pins: pin && new Map([[memberId, pin]])
          }))
      })
    })
  )
