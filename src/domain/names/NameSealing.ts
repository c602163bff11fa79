/**
 * Decides when a state file starts to seal its names, and under which key (SPEC §8).
 *
 * The decision depends only on rows that the file is given: the encryption state, the cluster's level and the
 * keys. A file is sealed only if it has never held a key, so no name stays behind in a free page.
 * Proof: `StateFile.test.ts`.
 */

import * as Result from "effect/Result"
import * as ReplicatedState from "../apply/ReplicatedState.ts"
import * as SidecarRecord from "../encryption/SidecarRecord.ts"
import type { SidecarState } from "../encryption/SidecarState.ts"
import type { GroupId, KeyId, LogIndex } from "../Ids.ts"
import * as Level from "../level/Level.ts"
import * as Founding from "../members/Founding.ts"
import * as MembersRecord from "../members/MembersRecord.ts"
import { type Changes, keyText } from "../state/Changes.ts"
import type { Table } from "../state/StateTransaction.ts"
import type * as NamesRecord from "./NamesRecord.ts"
import type { StoredReader } from "./StoredRows.ts"

/** The key of the encryption state in `sidecar`, and of the configuration in `members`. */
const headKey: Uint8Array = Buffer.of(0)
const headText = keyText(headKey)

/** Returns whether a cluster in this state seals the names in its new state files. */
const isRequired = (
  level: number,
  { storageEnvelopeIndex }: Pick<SidecarState, "storageEnvelopeIndex">
): boolean => level >= Level.sealedNames && storageEnvelopeIndex !== 0

/**
 * Returns whether a file needs a scrub because of its names: the cluster's level can seal them, and the file
 * is plaintext, or might hold a name in a free page. `head` is `undefined` for a plaintext file.
 */
export const mayKeepNames = (level: number, head: NamesRecord.Head | undefined): boolean =>
  level >= Level.sealedNames && head?.plaintextUntil !== 0

/** Mutable. Follows the rows that decide how the names are stored. */
export class NameSealing {
  private readonly groupId: GroupId
  private level = Level.first
  sidecar: SidecarState | undefined = undefined

  constructor(groupId: GroupId) {
    this.groupId = groupId
  }

  /** Starts from the rows that a file already holds. */
  observeStored(stored: StoredReader): void {
    this.take(stored.get("sidecar", headKey), stored.get("members", headKey))
  }

  /** Returns whether the changes hold the encryption state or the configuration. */
  observe(changes: Changes): boolean {
    const sidecar = changes.find("sidecar", headText)
    const members = changes.find("members", headText)
    this.take(sidecar?.value, members?.value)
    return sidecar !== undefined || members !== undefined
  }

  /** A damaged record is ignored here. Loading the state reports it. */
  private take(sidecarRow: Uint8Array | undefined, membersRow: Uint8Array | undefined): void {
    const sidecar = sidecarRow && SidecarRecord.decodeRecord(this.groupId, sidecarRow)
    if (sidecar !== undefined && Result.isSuccess(sidecar)) this.sidecar = sidecar.success
    const head = membersRow && MembersRecord.decodeHead(this.groupId, membersRow)
    if (head !== undefined && Result.isSuccess(head)) this.level = head.success.level
  }

  /** The active storage data key if names must be sealed, and otherwise `undefined`. */
  get keyId(): KeyId | undefined {
    const { level, sidecar } = this
    return sidecar !== undefined && isRequired(level, sidecar) ? sidecar.active.storage : undefined
  }
}

/** Returns whether the plaintext file holds a key, or has held one. */
export function hasHeldKey(stored: StoredReader, groupId: GroupId): boolean {
  const applied = Result.getOrUndefined(ReplicatedState.appliedOf(stored, groupId))
  const hasRows = (table: Table) => stored.range(table, { limit: 1 }).length > 0
  return (applied?.revision ?? 0) > 0 || hasRows("kv") || hasRows("history")
}

/** Returns the field `plaintextUntil` of `NamesRecord`, for a plaintext file that is being sealed. */
export function plaintextUntilOf(stored: StoredReader, groupId: GroupId): LogIndex {
  const applied = Result.getOrThrow(ReplicatedState.appliedOf(stored, groupId))
  return applied === undefined || applied.term <= Founding.term ? (0 as LogIndex) : applied.index
}
