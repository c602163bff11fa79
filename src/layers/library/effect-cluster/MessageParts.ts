/**
 * What the functions of one message storage share: the store, the key layout, and this program's state.
 *
 * Proof: `test/layers/library/effect-cluster/SealogMessageStorage.test.ts`.
 */
import { MessageClaims } from "./MessageClaims.ts"
import * as MessageRecords from "./MessageRecords.ts"
import { MessageScan } from "./MessageScan.ts"
import type { Store } from "./Records.ts"
import * as Writes from "./Writes.ts"

export type Parts = ReturnType<typeof make>

export function make(store: Store, prefix: string, nowMillis: () => number) {
  const keys = MessageRecords.keysUnder(`${prefix}message/`)
  const scan = new MessageScan(keys, nowMillis)
  const claims = new MessageClaims(() => scan.restart())
  return { ...Writes.make(store), claims, keys, nowMillis, scan, store }
}
