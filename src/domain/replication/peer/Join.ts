/**
 * The value of `--join`: the member that a joining node contacts (SPEC §15).
 *
 * Proof: `test/layers/node/joining/PeerOptions.test.ts`.
 */
import * as Endpoint from "../../Endpoint.ts"
import * as Invitation from "./Invitation.ts"

/** A member's address, and the invitation that the member issued, if there is one. */
export interface Join {
  readonly target: Endpoint.Endpoint
  readonly secret: Pick<Invitation.Invitation, "key" | "pin"> | undefined
}

/** Parses the output of `member invite`, or a plain address. Returns `undefined` for anything else. */
export function parse(text: string): Join | undefined {
  const invitation = Invitation.parse(text)
  if (invitation !== undefined) return { target: invitation.address, secret: invitation }
  const target = Endpoint.parse(text)
  return target !== undefined && target.port > 0 ? { target, secret: undefined } : undefined
}
