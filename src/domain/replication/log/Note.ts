/**
 * A note is a small named record that a node keeps beside its log (SPEC §8). It is never replicated, and
 * earlier releases ignore it. An empty body means that the note is absent.
 *
 * Proof: `test/contracts/LocalStore.ts`.
 */
import * as Result from "effect/Result"
import * as Record from "../../base/bytes/Record.ts"
import type { GroupId } from "../../Ids.ts"

/** The key in the log's table `meta`, and the label of the checksum. */
export type Name = `note/${string}`

/** The mark of a damaged state. The commit that installs a snapshot removes it. */
export const damage: Name = "note/damage"

/** The copy of the member records. Only a node that has had peers has this note. */
export const peers: Name = "note/peers"

export const encode = (groupId: GroupId, label: Name, body: Uint8Array | undefined): Buffer =>
  Record.encode({ label, groupId }, body ?? new Uint8Array())

/** Returns the body. Throws `RecordCorrupted` if the record is damaged. */
export function decode(
  groupId: GroupId,
  label: Name,
  record: Uint8Array | undefined
): Buffer | undefined {
  const body = record && Result.getOrThrow(Record.decode({ label, groupId }, record))
  return body?.length === 0 ? undefined : body
}
