/**
 * The commands that change leases (SPEC §23). `GrantLease` creates a lease. `EndLeases` ends leases and
 * deletes their keys. `RecordLeaseTimes` stores the remaining time of leases.
 *
 * Proof: `Payload.test.ts`.
 *
 * Shapes of the payload (numbers in parentheses are sizes in bytes):
 * - grant: `0x0b ‖ 0x01 ‖ leaseId(16) ‖ ttlMillis(8)`
 * - end: `0x0b ‖ 0x02 ‖ count(4)`, then `leaseId(16)` for each lease
 * - record times (level 11 or higher): `0x0b ‖ 0x03 ‖ count(4)`, then `leaseId(16) ‖ remainingMillis(8)` for
 *   each lease
 */

import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import * as CommandBody from "../../base/bytes/CommandBody.ts"
import type { LeaseId } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"

export interface GrantLease {
  readonly _tag: "GrantLease"
  /** The requester chooses the id. A retry then carries the same id, and does not create a second lease. */
  readonly leaseId: LeaseId
  readonly ttlMillis: number
}

/** Ends these leases and deletes their keys. Leases that have already ended are ignored. */
export interface EndLeases {
  readonly _tag: "EndLeases"
  readonly leaseIds: ReadonlyArray<LeaseId>
}

export interface LeaseTime {
  readonly leaseId: LeaseId
  /**
   * The time that the lease has left. The value 0 clears the recorded time, so that a new leader gives the
   * lease its full TTL.
   */
  readonly remainingMillis: number
}

/**
 * Stores how much time these leases have left, so that the next leader can resume their countdowns. Leases
 * that have ended are ignored.
 */
export interface RecordLeaseTimes {
  readonly _tag: "RecordLeaseTimes"
  readonly leases: ReadonlyArray<LeaseTime>
}

export type LeaseCommand = GrantLease | EndLeases | RecordLeaseTimes

export const opcode = 0x0b
const subTags = { grant: 1, end: 2, record: 3 } as const
const idBytes = 16
const timeBytes = idBytes + 8

export function encode(command: LeaseCommand): Buffer {
  if (command._tag === "GrantLease") {
    const writer = ByteWriter.allocate(26).u8(opcode).u8(subTags.grant)
    return writer.hex128(command.leaseId).u64(command.ttlMillis).done()
  }
  if (command._tag === "RecordLeaseTimes") {
    const { leases } = command
    const writer = ByteWriter.allocate(6 + timeBytes * leases.length)
    writer.u8(opcode).u8(subTags.record).u32(leases.length)
    for (const { leaseId, remainingMillis } of leases) writer.hex128(leaseId).u64(remainingMillis)
    return writer.done()
  }
  const { leaseIds } = command
  const writer = ByteWriter.allocate(6 + idBytes * leaseIds.length)
  writer.u8(opcode).u8(subTags.end).u32(leaseIds.length)
  for (const leaseId of leaseIds) writer.hex128(leaseId)
  return writer.done()
}

export const decode = (body: Uint8Array): CommandBody.Decoded<LeaseCommand> =>
  CommandBody.decode({ name: "lease command", opcode, subTags }, body, (reader, subTag) => {
    if (subTag === subTags.grant) {
      const leaseId = reader.hex128() as LeaseId
      const ttlMillis = reader.within("u64", Limits.leaseMillisMin, Limits.leaseMillisMax)
      return { _tag: "GrantLease", leaseId, ttlMillis }
    }
    if (subTag === subTags.record) {
      const leases = Array.from({ length: reader.count("u32", timeBytes) }, () => ({
        leaseId: reader.hex128() as LeaseId,
        remainingMillis: reader.within("u64", 0, Limits.leaseMillisMax)
      }))
      return { _tag: "RecordLeaseTimes", leases }
    }
    const count = reader.count("u32", idBytes)
    const leaseIds = Array.from({ length: count }, () => reader.hex128() as LeaseId)
    return { _tag: "EndLeases", leaseIds }
  })
