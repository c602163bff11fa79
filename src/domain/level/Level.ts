/**
 * The level of a cluster: what every member of it can read (SPEC §15).
 *
 * What an earlier release cannot read is proposed only above the level that it came with. A cluster rises by
 * an entry of its log, once every member has said that it can; an earlier release refuses the directory from
 * then on (`FormatVersionUnknown`). There is no way down. Proof: `Level.test.ts`, `test/e2e/Upgrade.test.ts`.
 *
 * 1: as released first. 2: the rows of members have the pins of their keys. 3: clients have access by theirs.
 * 4: the key by which they know the cluster can be another one, and some may save it and nothing else. 5:
 * what the state has in clear, or under an old key, can be sealed anew. 6: several KEKs open the data keys,
 * and they can be changed. 7: the small results of a session are one record. 8: a large entry lies in the log
 * in pieces. 9: changes can be watched, and keys have leases. 10: members seal their own keys, grants record
 * which key of the cluster their clients use, and a cluster stays closed without a grant. 11, still open: the
 * state knows how much time leases have left, and when data keys were created.
 *
 * Shape of the command: `0x07 ‖ 0x01 ‖ level(1) ‖ count(2)`, then `memberId(8) ‖ pin(32)` each, ascending: of
 * every member, since all get theirs at once.
 */
import { ByteReader, type Decoded } from "../bytes/ByteReader.ts"
import { ByteWriter } from "../bytes/ByteWriter.ts"
import * as PinTable from "../peer/PinTable.ts"

/** Of a cluster that nobody has raised, and of every directory of the first release. */
export const first = 1
/** The newest level that is closed. New clusters begin there, and `upgrade finish` reaches it. */
export const newest = 10
/**
 * The level that this release is still changing. Only tests reach it (`LevelLimit`), because a later commit
 * may not read it. The same as {@link newest} while there is none.
 */
export const open = 11
/**
 * Each release that reads a level above 1 reads the levels up to this one. So a member of such a cluster need
 * not be asked about them.
 */
export const commonToPinned = 9
/** From this one on members have pins. */
export const pinned = 2
/** From this one on the state knows who has access. */
export const accessible = 3
/** From this one on it knows of which data key the key of the cluster is made, and the role `backup`. */
export const renewable = 4
/** From this one on the state can be sealed anew. */
export const resealable = 5
/** From this one on KEKs have slots. */
export const slotted = 6
/** From this one on the small results of a session are gathered. */
export const gathered = 7
/** From this one on a large entry lies in pieces. */
export const pieced = 8
/** From this one on changes are kept for those who watch, and keys go with leases. */
export const watchable = 9
/** From this one on members seal their own keys, and a member's pin can change. */
export const sealedKeys = 10

/** From this one on a grant records by which key its client knows the cluster. */
export const seenKeys = 10

/**
 * From this level on a cluster that has had access control stays closed without a grant, and the leases of a
 * removed client end within a minute.
 */
export const closable = 10

/** From this level on the state knows when data keys were created. */
export const datedKeys = 11

/** From this level on a new leader knows how much time leases have left. */
export const timedLeases = 11

/** This level and the later ones up to `last`. */
export const between = (level: number, last: number): ReadonlyArray<number> =>
  Array.from({ length: last - level + 1 }, (_, above) => level + above)

export interface RaiseLevel {
  readonly _tag: "RaiseLevel"
  readonly level: number
  readonly pins: PinTable.PinTable
}

/** `Stale`: the members are other ones by now, or it is not the next level. */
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
  const reader = new ByteReader("raised level", body)
  reader.choice(opcode, opcode, "unknownTag")
  reader.choice(subTag, subTag, "unknownTag")
  const level = reader.within("u8", first + 1, 0xff)
  return reader.end({ _tag: "RaiseLevel", level, pins: PinTable.read(reader) })
}
