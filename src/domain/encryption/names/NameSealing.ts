/**
 * Decides when a state file starts to encrypt the names of users' keys, and with which data key (SPEC §8).
 *
 * The decision depends only on the file's own rows. These rows hold the encryption state, the cluster's
 * level, and the keys that users have stored. A file can switch to encrypted names only if it has never
 * stored a user's key. In any other file, a plaintext name could remain in a free page.
 * Proof: `StateFile.test.ts`.
 */

import * as Result from "effect/Result"
import type { GroupId, KeyId, LogIndex } from "../../Ids.ts"
import * as Level from "../../membership/level/Level.ts"
import * as Founding from "../../membership/members/Founding.ts"
import * as MembersRecord from "../../membership/members/MembersRecord.ts"
import * as ReplicatedState from "../../replication/apply/ReplicatedState.ts"
import { type Changes, keyText } from "../../storage/Changes.ts"
import type { StateReader } from "../../storage/StateTransaction.ts"
import * as SidecarRecord from "../SidecarRecord.ts"
import type { SidecarState } from "../SidecarState.ts"
import type * as NamesRecord from "./NamesRecord.ts"
import { hasRows, type StoredReader } from "./StoredRows.ts"

/**
 * The key of two rows: the encryption state in the table `sidecar`, and the configuration in the table
 * `members`.
 */
const headKey: Uint8Array = Buffer.of(0)
const headText = keyText(headKey)

/**
 * Returns whether a file needs a scrub to remove plaintext names. Below `Level.sealedNames` the result is
 * always false, because a scrub cannot encrypt names. From that level on, two kinds of file need a scrub:
 * - a plaintext file, for which `head` is `undefined`;
 * - a sealed file that might still hold a plaintext name in a free page.
 */
export const mayKeepNames = (level: number, head: NamesRecord.Head | undefined): boolean =>
  level >= Level.sealedNames && head?.plaintextUntil !== 0

/**
 * Returns whether the file may hold a name in plaintext. A new file is sealed only by its first write, so a
 * plaintext file counts only once it has a revision.
 */
export const mayHoldNames = (
  head: NamesRecord.Head | undefined,
  durable: StateReader,
  groupId: GroupId
): boolean => (head === undefined ? revisionOf(durable, groupId) > 0 : head.plaintextUntil !== 0)

const revisionOf = (stored: StateReader, groupId: GroupId): number =>
  Result.getOrUndefined(ReplicatedState.appliedOf(stored, groupId))?.revision ?? 0

/** Tracks the encryption state and the cluster's level, which decide whether names are sealed. Mutable. */
export class NameSealing {
  private readonly groupId: GroupId
  level: number = Level.first
  sidecar: SidecarState | undefined = undefined

  constructor(groupId: GroupId) {
    this.groupId = groupId
  }

  /** Reads the encryption state and the level that the file already holds. */
  observeStored(stored: StoredReader): void {
    this.take(stored.get("sidecar", headKey), stored.get("members", headKey))
  }

  /**
   * Looks in `changes` for the row of the encryption state and the row that holds the level, and remembers
   * their values. Returns true if at least one of the two rows is present.
   */
  observe(changes: Changes): boolean {
    const sidecar = changes.find("sidecar", headText)
    const members = changes.find("members", headText)
    this.take(sidecar?.value, members?.value)
    return sidecar !== undefined || members !== undefined
  }

  /**
   * Decodes and remembers the encryption state and the level. A damaged row is ignored here, because the
   * damage is reported when the state is loaded.
   */
  private take(sidecarRow: Uint8Array | undefined, membersRow: Uint8Array | undefined): void {
    const sidecar = sidecarRow && SidecarRecord.decodeRecord(this.groupId, sidecarRow)
    if (sidecar !== undefined && Result.isSuccess(sidecar)) this.sidecar = sidecar.success
    const head = membersRow && MembersRecord.decodeHead(this.groupId, membersRow)
    if (head !== undefined && Result.isSuccess(head)) this.level = head.success.level
  }

  /** The id of the active storage data key, or `undefined` if names do not have to be sealed. */
  get keyId(): KeyId | undefined {
    const { level, sidecar } = this
    if (sidecar === undefined || sidecar.storageEnvelopeIndex === 0) return undefined
    return level >= Level.sealedNames ? sidecar.active.storage : undefined
  }
}

/** Returns whether a user's key has ever been written to this plaintext file. */
export function hasHeldKey(stored: StoredReader, groupId: GroupId): boolean {
  return revisionOf(stored, groupId) > 0 || hasRows(stored, "kv") || hasRows(stored, "history")
}

/** Computes `NamesRecord.plaintextUntil` for a plaintext file that is about to become a sealed file. */
export function plaintextUntilOf(stored: StoredReader, groupId: GroupId): LogIndex {
  const applied = Result.getOrThrow(ReplicatedState.appliedOf(stored, groupId))
  return applied === undefined || applied.term <= Founding.term ? (0 as LogIndex) : applied.index
}
