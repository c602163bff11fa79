/**
 * The file `PEER-KEYS`: the pins and vouchers that a node stores outside its Raft log (SPEC §9).
 *
 * Proof: `Voucher.test.ts`.
 *
 * The file is a checksummed {@link Record}. Its body has three parts (numbers in parentheses are sizes in
 * bytes):
 * 1. `version 0x01 ‖ count(2)`
 * 2. `memberId(8) ‖ pin(32)` for each stored pin, in ascending order of member id
 * 3. the vouchers, in order of arrival
 */
import type * as Result from "effect/Result"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { RecordCorrupted } from "../../base/bytes/Errors.ts"
import * as Record from "../../base/bytes/Record.ts"
import type { GroupId, MemberId, Pin } from "../../Ids.ts"
import * as PinTable from "./PinTable.ts"
import type { Signature } from "./Signature.ts"
import * as Voucher from "./Voucher.ts"

export interface PeerKeysRecord {
  /** The members' key hashes (pins): those received at admission, plus those an operator accepted later. */
  readonly told: ReadonlyMap<MemberId, Pin>
  /** The signatures with which other members have confirmed that this node's key belongs to a member. */
  readonly vouchers: ReadonlyArray<Signature>
}

export const empty: PeerKeysRecord = { told: new Map(), vouchers: [] }

const version = 0x01
const identity: Record.Identity = { label: "peerKeys", groupId: 0 as GroupId }

export function encode({ told: pins, vouchers }: PeerKeysRecord): Buffer {
  const size = 1 + PinTable.bytesOf(pins) + Voucher.bytesOf(vouchers)
  const writer = PinTable.write(ByteWriter.allocate(size).u8(version), pins)
  return Record.encode(identity, Voucher.writeAll(writer, vouchers).done())
}

export const decode = (bytes: Uint8Array): Result.Result<PeerKeysRecord, RecordCorrupted> =>
  Record.decodeAs(identity, bytes, (reader) => {
    reader.version(version)
    const pins = PinTable.read(reader)
    return { told: pins, vouchers: Voucher.readAll(reader) }
  })
