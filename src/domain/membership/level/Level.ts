/**
 * The level of a cluster: the formats that all of its members can read (SPEC §15).
 *
 * Each new format belongs to a level, and the cluster uses the format only after reaching that level. A log
 * entry raises the level after every member has confirmed that it supports the new level. From then on, a
 * release without that level rejects the data directory (`FormatVersionUnknown`). A level cannot be lowered.
 * Proof: `Level.test.ts`, `test/releases/StoredDirectories.test.ts`.
 *
 * 1. The formats of the first release.
 * 2. Each member's record has its pin, which is the hash of its public key.
 * 3. Clients are granted access by the pins of their keys.
 * 4. The cluster key can be replaced, and the role `backup` may only save snapshots.
 * 5. A rewrite can re-encrypt rows that are plaintext or sealed under an old key.
 * 6. Several KEKs can open the data keys, and KEKs can be replaced.
 * 7. The small results of a session share one record.
 * 8. The log stores a large entry in pieces.
 * 9. Changes can be watched, and keys can have leases.
 * 10. Members encrypt their own private keys. The cluster tracks which cluster key each client uses.
 *     Access control stays on after the last grant is removed.
 * 11. The remaining time of leases and the creation dates of data keys are stored. The names of keys are
 *     encrypted in new state files.
 * 12. A learner's record says whether the learner is to become a voter. The rows of new state files have
 *     checksums. Deleted data can be purged, an import can raise the revision, and keys can have deadlines.
 * 13. A rewrite is one entry, and every later copy of the state seals the older rows. A client can have
 *     several prefixes, and its rights can change.
 *
 * Shape of the command: `0x07 ‖ 0x01 ‖ level(1) ‖ count(2)`, then `memberId(8) ‖ pin(32)` for each member, in
 * ascending order. Numbers in parentheses are sizes in bytes. The command lists every member's pin, because
 * reaching level 2 must record all pins in one step.
 */
import { ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import * as PinTable from "../../replication/peer/PinTable.ts"

/** The lowest level, which has the formats of the first release. */
export const first = 1
/** The highest level that this release supports. New clusters start at this level. */
export const newest = 13
/**
 * The level to which an older store raises itself, and that a restore gives to older data. The previous
 * release supports it, so such a store can still go back.
 */
export const automatic = 12
/**
 * Every release that supports level 2 (`pinned`) also supports the levels up to this one. A cluster at
 * level 2 or above can therefore be raised to `commonToPinned` even while a member is unreachable and cannot
 * confirm its support.
 */
export const commonToPinned = 9
/** At this level or higher, each member has a pin, which is the hash of its public key. */
export const memberPins = 2
/** At this level or higher, the replicated state lists the clients that have access. */
export const clientGrants = 3
/** At this level or higher, the cluster key can be renewed, and the role `backup` exists. */
export const clusterKeyRenewal = 4
/** At this level or higher, a rewrite can re-encrypt the stored rows under the active key. */
export const rewrite = 5
/** At this level or higher, several KEKs can decrypt the data keys, each through its own key slot. */
export const kekSlots = 6
/** At this level or higher, a session stores the small results of its writes together in one record. */
export const packedResults = 7
/** At this level or higher, the log stores a large entry in pieces. */
export const splitEntries = 8
/** At this level or higher, changes are kept for watchers, and keys can expire with leases. */
export const watchesAndLeases = 9
/** At this level or higher, a member encrypts its private key on disk, and can replace its key pair. */
export const sealedNodeKeys = 10

/** At this level or higher, the cluster tracks which cluster key each client uses. */
export const fingerprintTracking = 10

/**
 * At this level or higher, access control stays on when the last client is removed. Also, the leases of a
 * removed client end within a minute.
 */
export const accessStaysClosed = 10

/** At this level or higher, the creation date of each data key is stored. */
export const datedKeys = 11

/** At this level or higher, a new leader knows the remaining time of each lease. */
export const timedLeases = 11

/** At this level or higher, an encrypted cluster also encrypts the names of keys in new state files. */
export const sealedNames = 11

/** At this level or higher, any leader promotes a learner that was added to become a voter. */
export const joiningLearners = 12

/** At this level or higher, an import can raise the store's revision. */
export const raisedRevision = 12

/** At this level or higher, a purge can erase deleted data. */
export const purge = 12

/** At this level or higher, the rows of new state files have checksums. */
export const rowChecksums = 12

/** At this level or higher, a key can have a deadline. */
export const expiry = 12

/** At this level or higher, a rewrite is one entry, and the copies of the state do the sealing. */
export const sealingCopies = 13

/** At this level or higher, the state records the progress of a rotation of all data keys. */
export const fullRotation = 13

/** At this level or higher, a grant also lists the replaced cluster keys that its client never used. */
export const offeredFingerprints = 13

/** At this level or higher, a client can have several prefixes, and its rights can change. */
export const severalPrefixes = 13

/** Returns the levels from `level` to `last`, inclusive. */
export const between = (level: number, last: number): ReadonlyArray<number> =>
  Array.from({ length: last - level + 1 }, (_, above) => level + above)

export interface RaiseLevel {
  readonly _tag: "RaiseLevel"
  readonly level: number
  readonly pins: PinTable.PinTable
}

/**
 * The result of raising the level. `Stale` means that the membership has changed, or that the requested level
 * does not directly follow the current level.
 */
export type LevelOutcome = { readonly _tag: "Applied" | "AlreadyActive" | "Stale" }

export const opcode = 0x07
const subTag = 0x01

export const encode = ({ level, pins }: Omit<RaiseLevel, "_tag">): Buffer =>
  PinTable.write(
    ByteWriter.allocate(3 + PinTable.bytesOf(pins))
      .u8(opcode)
      .u8(subTag)
      .u8(level),
    pins
  ).done()

export function decode(body: Uint8Array): Decoded<RaiseLevel> {
  const reader = new ByteReader("command that raises the level", body)
  reader.choice(opcode, opcode, "unknownTag")
  reader.choice(subTag, subTag, "unknownTag")
  const level = reader.within("u8", first + 1, 0xff)
  return reader.end({ _tag: "RaiseLevel", level, pins: PinTable.read(reader) })
}
