/**
 * Decides when a node may call a client unknown, or deny it a right (SPEC §21).
 *
 * The client's grant, or its new rights, may be in an entry that this node has not applied yet. So the node
 * first catches up with the leader. If it cannot, it neither serves nor denies the client, and sends the
 * client to another node.
 * Proof: `test/layers/server/rpc/UnknownClients.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { Caller } from "../../../domain/membership/access/Caller.ts"
import { grantOf } from "../../../domain/membership/grants/Access.ts"
import { AccessAdmin } from "../../../services/membership/AccessAdmin.ts"
import * as WriteDeadline from "../../base/runtime/WriteDeadline.ts"

/**
 * Continues with `authorize` once this node's grants can decide about the caller, and otherwise with
 * `sendElsewhere`. A caller that has a grant does not wait, unless it `lacksRight`.
 */
export type Gate = <A, E, R>(
  caller: Caller,
  authorize: () => Effect.Effect<A, E, R>,
  sendElsewhere: () => Effect.Effect<A, E, R>,
  lacksRight?: () => boolean
) => Effect.Effect<A, E, R>

interface Grants extends Pick<AccessAdmin["Service"], "current"> {
  readonly confirmed: Effect.Effect<void, unknown>
}

export const make: Effect.Effect<Gate, never, AccessAdmin> = AccessAdmin.useSync(gateOf)

export function gateOf({ confirmed, current }: Grants): Gate {
  const isUnknown = (caller: Caller): boolean =>
    caller._tag === "Client" && grantOf(current(), caller.pin) === undefined
  return (caller, authorize, sendElsewhere, lacksRight) =>
    isUnknown(caller) || lacksRight?.()
      ? Effect.flatMap(Effect.isSuccess(WriteDeadline.limit(confirmed)), (isConfirmed) =>
          isConfirmed || !(isUnknown(caller) || lacksRight?.()) ? authorize() : sendElsewhere()
        )
      : authorize()
}
