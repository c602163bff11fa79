/**
 * Keeps the order of a client's writes to one key (SPEC §9). A transaction with gets can wait at the node for
 * memory. Other such transactions queue behind it, but a frame does not, and could overtake it.
 * Proof: `test/layers/client/LargeResults.test.ts`.
 */
import * as Expiry from "../../domain/expiry/Expiry.ts"
import { keyText } from "../../domain/state/Changes.ts"
import type { Failed, WriteCall } from "./WriteCall.ts"

type Call = Pick<WriteCall<Failed>, "command" | "isAlone">

const keysOf = ({ command }: Call): ReadonlyArray<string> =>
  Expiry.partsOf(command).map(({ key }) => keyText(key))

/** The keys of the unanswered calls that were sent alone. Mutable. */
export class KeysInFlight {
  private readonly keysByCall = new Map<Call, ReadonlySet<string>>()

  add(call: Call): void {
    if (call.isAlone) this.keysByCall.set(call, new Set(keysOf(call)))
  }

  remove(call: Call): void {
    if (call.isAlone) this.keysByCall.delete(call)
  }

  couldBeOvertakenBy(call: Call): boolean {
    if (call.isAlone || this.keysByCall.size === 0) return false
    const keys = keysOf(call)
    return [...this.keysByCall.values()].some((sent) => keys.some((key) => sent.has(key)))
  }
}
