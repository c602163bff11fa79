/**
 * The header that identifies the original caller when a member forwards a request (SPEC §21).
 *
 * A node trusts the header only on a connection from a member.
 *
 * A forwarded request without the header is treated as a local user's request.
 * Proof: `AccessPolicy.test.ts`.
 */
import { isPin } from "../../Ids.ts"
import type { Caller } from "./Caller.ts"

export const name = "sealog-caller"

const operator = "operator"
const anybody = "anybody"

export const encode = (caller: Caller): string => {
  if (caller._tag === "Client") return caller.pin
  return caller._tag === "Operator" ? operator : anybody
}

/** Treats a missing or unreadable header as an anonymous local user. */
export const decode = (text: string | undefined): Caller => {
  if (text === operator) return { _tag: "Operator" }
  return isPin(text) ? { _tag: "Client", pin: text } : { _tag: "Anybody" }
}
