/**
 * Founds a new cluster in which this node is the only voter (SPEC §3).
 *
 * Proof: `test/layers/node/joining/Boot.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import type * as Endpoint from "../../../domain/Endpoint.ts"
import type { ClusterId, MemberId } from "../../../domain/Ids.ts"
import { Admission } from "../../../services/node/Admission.ts"
import { Csprng } from "../../../services/node/Csprng.ts"
import { NodeIdentity } from "../../../services/storage/NodeIdentity.ts"

export interface Options {
  /** The address at which future peers will reach the node. */
  readonly address?: Endpoint.Endpoint | undefined
}

export const layer = ({ address }: Options = {}) =>
  Layer.effect(
    Admission,
    Effect.gen(function* () {
      const csprng = yield* Csprng
      const memberId = 1 as MemberId
      const ownIdentity = yield* Effect.serviceOption(NodeIdentity)
      return Admission.of({
        admit: Effect.fnUntraced(function* (node) {
          // Look up `NodeIdentity` again, because an embedded node provides that service only after this
          // layer is built.
          const identity = Option.isSome(ownIdentity)
            ? ownIdentity
            : yield* Effect.serviceOption(NodeIdentity)
          const pin = Option.getOrUndefined(identity)?.pin
          return {
            clusterId: csprng.bytes(16).toString("hex") as ClusterId,
            memberId,
            founding: [{ id: memberId, ...node, address, pin }],
            pins: pin && new Map([[memberId, pin]])
          }
        })
      })
    })
  )
