/**
 * An invitation to join a cluster (SPEC §15). It holds the inviting member's address, the pin of that
 * member's key, and a secret. The invitation is written as one line for copying and pasting:
 * `HOST:PORT/PIN/SECRET`.
 *
 * Proof: `JoinSecret.test.ts`.
 */
import * as Endpoint from "../../Endpoint.ts"
import { isPin, type Pin } from "../../Ids.ts"
import * as JoinSecret from "./JoinSecret.ts"

export interface Invitation {
  readonly address: Endpoint.Endpoint
  readonly pin: Pin
  readonly key: JoinSecret.JoinKey
}

export const format = (address: Endpoint.Endpoint, pin: Pin, secret: string): string =>
  `${Endpoint.format(address)}/${pin}/${secret}`

/** Returns `undefined` if the text is not an invitation, or was copied only in part. */
export function parse(text: string): Invitation | undefined {
  const [addressText = "", pin = "", secret = "", ...rest] = text.split("/")
  const address = Endpoint.parse(addressText)
  const key = JoinSecret.parse(secret)
  const isValid = rest.length === 0 && address !== undefined && address.port > 0
  return isValid && isPin(pin) && key !== undefined ? { address, pin, key } : undefined
}
