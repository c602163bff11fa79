/**
 * Removes a member that has died, and invites another machine to take its name (SPEC §15).
 *
 * The procedure is safe to run again, because it never removes a member that answers. Each successful run
 * returns a new invitation. Proof: `test/layers/procedures/ReplaceMember.test.ts`,
 * `test/e2e/Replace.test.ts`.
 */

import * as Effect from "effect/Effect"
import type { MemberId, NodeName } from "../../domain/Ids.ts"
import * as ReadableError from "../../domain/ReadableError.ts"
import * as Procedure from "./Procedure.ts"
import { allStatuses, type Client } from "./ProcedureClient.ts"

/** The progress of `replaceMember`. The `remove` step is skipped if no member has the requested name. */
export type Event = Procedure.Step<"check" | "remove" | "invite">

/** The result of `replaceMember`: the invitation with which the new node joins. */
export type Result = {
  /** The id of the member that this run removed, if any. */
  readonly removed: MemberId | undefined
  /** The value of `--join` for the new node. It is a secret. */
  readonly join: string
  /** How long the invitation is valid. */
  readonly validMillis: number
}

/** The member is running. It might be the replacement from an earlier run, so it must not be removed. */
export class MemberIsThere extends ReadableError.Tagged("MemberIsThere")<{
  readonly nodeName: NodeName
}> {
  override get message() {
    return `${this.nodeName} is connected, so nothing was done; to replace a running member, stop it first`
  }
}

/** The errors of `replaceMember`. It is safe to run the procedure again. */
export type Failure = Effect.Error<ReturnType<typeof replace>>

export const make = (
  client: Client,
  nodeName: NodeName
): Procedure.Procedure<Result, Event, Failure> =>
  Procedure.make((report: Procedure.Report<Event>) => replace(client, nodeName, report))

const replace = Effect.fnUntraced(function* (
  client: Client,
  nodeName: NodeName,
  report: Procedure.Report<Event>
) {
  yield* report({ _tag: "Step", step: "check" })
  const member = (yield* client.call("MemberList")).find((member) => member.nodeName === nodeName)
  // Ask every member for its status too. The member list alone is not enough, because a node that has just
  // started lists the other members as disconnected.
  const statuses = yield* allStatuses(client)
  const isRunning = statuses.some((status) => status.nodeName === nodeName)
  if (isRunning || member?.isConnected === true) return yield* new MemberIsThere({ nodeName })
  if (member !== undefined) {
    yield* report({ _tag: "Step", step: "remove" })
    // The leader checks again, because it may reach the member.
    const { isThere } = yield* client.call("MemberRemove", { nodeName, absentId: member.id })
    if (isThere === true) return yield* new MemberIsThere({ nodeName })
  }
  yield* report({ _tag: "Step", step: "invite" })
  const { join, validMillis } = yield* client.call("MemberInvite")
  const result: Result = { removed: member?.id, join, validMillis }
  return result
})
