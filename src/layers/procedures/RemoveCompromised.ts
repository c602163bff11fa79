/**
 * Removes a member, and then replaces the keys that the member knew (SPEC §15, §21).
 *
 * An unknown name is an error: after a typo, the compromised node would still be a member, and would receive
 * the new keys. If the procedure is interrupted after the removal, the leader replaces the keys.
 * Proof: `RemoveCompromised.test.ts`, `test/e2e/Compromised.test.ts`, `test/simulation/operators/`.
 */
import * as Effect from "effect/Effect"
import type { MemberId, NodeName } from "../../domain/Ids.ts"
import { MemberUnknown } from "../../domain/membership/members/Errors.ts"
import * as Procedure from "./Procedure.ts"
import { type Client, untilKnown } from "./ProcedureClient.ts"
import * as RenewKey from "./RenewKey.ts"

export type Event = Procedure.Step<"remove" | "replaceKeys">

/** The id of the removed member, and the cluster's new fingerprint. */
export type Result = { readonly id: MemberId } & RenewKey.Result

/** How an operator replaces the keys by hand. */
export const keyReplacement =
  "run `sealog encryption rotate-dek --purpose raft`, and then `sealog access renew-key`"

/** The cluster does not keep the names of removed members, so it cannot tell a typo from a repeat. */
class CompromisedMemberUnknown extends MemberUnknown {
  override get message() {
    return `${super.message}. No key was replaced; check the name. If ${this.nodeName} was already removed, finish that removal: ${keyReplacement}`
  }
}

export const make = (client: Client, nodeName: NodeName) =>
  Procedure.make(
    Effect.fnUntraced(function* (report: Procedure.Report<Event>) {
      yield* report({ _tag: "Step", step: "remove" })
      const { id } = yield* Effect.catchTag(
        client.call("MemberRemove", { nodeName, isCompromised: true }),
        "MemberUnknown",
        ({ members }) =>
          Effect.fail<MemberUnknown>(new CompromisedMemberUnknown({ nodeName, members }))
      )
      yield* report({ _tag: "Step", step: "replaceKeys" })
      // Do not rely on the leader here: the cluster's level may be too low.
      // The client may have lost its node with the removal. A repeated rotation does no harm.
      yield* untilKnown(client, client.call("RotateDek", { purpose: "raft" }))
      const result: Result = { id, ...(yield* RenewKey.run(client)) }
      return result
    })
  )
