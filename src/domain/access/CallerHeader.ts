/**
 * The header by which one member tells another who has asked for what it hands on (SPEC §21).
 *
 * Believed of members only. A member of a release that sends none serves whoever uses its machine. Proof:
 * `Judgement.test.ts`.
 */
import { isPin } from "../Ids.ts"
import type { Caller } from "./Caller.ts"

export const name = "sealog-caller"

const operator = "operator"
const anybody = "anybody"

export const encode = (caller: Caller): string => {
  if (caller._tag === "Client") return caller.pin
  return caller._tag === "Operator" ? operator : anybody
}

/** What cannot be read is nobody in particular. */
export const decode = (text: string | undefined): Caller => {
  if (text === operator) return { _tag: "Operator" }
  return isPin(text) ? { _tag: "Client", pin: text } : { _tag: "Anybody" }
}
