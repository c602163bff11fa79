/**
 * Keeps the order of a client's writes to one key (SPEC §9). A transaction with gets can wait at the node for
 * memory. Other such transactions queue behind it, but a frame of small writes does not, and could overtake
 * it.
 * Proof: `test/layers/client/LargeResults.test.ts`.
 */
import * as Expiry from "../../domain/expiry/Expiry.ts"
import { keyText } from "../../domain/state/Changes.ts"
import type { Failed, WriteCall } from "./WriteCall.ts"

type Call = Pick<WriteCall<Failed>, "command" | "isAlone">

const keysOf = ({ command }: Call): ReadonlyArray<string> =>
  Expiry.partsOf(command).map(({ key }) => keyText(key))

/** The keys of the unanswered transactions with gets. Mutable. */
export class KeysInFlight {
  private readonly keysByCall = new Map<Call, ReadonlySet<string>>()
  /**
   * The calls that were sent before the node's offer. Even another transaction with gets can overtake them.
   */
  private readonly early = new Set<Call>()

  add(call: Call): void {
    if (call.isAlone) this.keysByCall.set(call, new Set(keysOf(call)))
  }

  markEarly(call: Call): void {
    if (call.isAlone) this.early.add(call)
  }

  remove(call: Call): void {
    if (!call.isAlone) return
    this.keysByCall.delete(call)
    this.early.delete(call)
  }

  couldBeOvertakenBy(call: Call): boolean {
    const ahead = call.isAlone ? this.early : this.keysByCall
    if (ahead.size === 0) return false
    const keys = keysOf(call)
    return [...ahead.keys()].some((sent) => keys.some((key) => this.keysByCall.get(sent)!.has(key)))
  }
}
