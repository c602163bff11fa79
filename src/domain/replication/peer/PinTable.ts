/**
 * Encodes the members' pins (public key hashes). A 2-byte count comes first. Each member's 8-byte id and
 * 32-byte pin follow, in id order.
 *
 * Proof: `test/domain/membership/level/Level.test.ts`.
 */
import type { ByteReader } from "../../base/bytes/ByteReader.ts"
import type { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { MemberId, Pin } from "../../Ids.ts"

const rowBytes = 8 + 32

export type PinTable = ReadonlyMap<MemberId, Pin>

/** Builds the table from the members that have a pin. */
export const of = (
  members: Iterable<{ readonly id: MemberId; readonly pin?: Pin | undefined }>
): PinTable =>
  new Map([...members].flatMap(({ id, pin }) => (pin === undefined ? [] : [[id, pin]])))

export const bytesOf = (pins: PinTable): number => 2 + rowBytes * pins.size

export function write(writer: ByteWriter, pins: PinTable): ByteWriter {
  writer.u16(pins.size)
  for (const [id, pin] of [...pins].sort(([a], [b]) => a - b)) writer.u64(id).hex256(pin)
  return writer
}

export function read(reader: ByteReader): PinTable {
  const pins = new Map<MemberId, Pin>()
  let previous = 0
  for (
    let remaining = reader.count("u16", rowBytes);
    remaining > 0 && !reader.isRefused;
    remaining--
  ) {
    previous = reader.within("u64", previous + 1, Number.MAX_SAFE_INTEGER)
    pins.set(previous as MemberId, reader.hex256() as Pin)
  }
  return pins
}
