/** SPEC §8: the bytes of the record `names`. `NameKeys.test.ts` tests the envelope in it. */
import { crc32 } from "node:zlib"
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import * as NamesRecord from "../../../../src/domain/encryption/names/NamesRecord.ts"
import type { GroupId, LogIndex } from "../../../../src/domain/Ids.ts"

const groupId = 3 as GroupId
const salt = "000102030405060708090a0b0c0d0e0f"
const record = {
  salt: Buffer.from(salt, "hex"),
  plaintextUntil: 258 as LogIndex,
  envelope: Buffer.from("e1e2e3", "hex")
}
const body = `01${salt}0000000000000102e1e2e3`

/** Adds the checksum of SPEC §8, without the product's code. */
function checksummed(hex: string): Buffer {
  const checksum = crc32(Buffer.concat([Buffer.from("names\0\0\x03"), Buffer.from(hex, "hex")]))
  return Buffer.from(hex + checksum.toString(16).padStart(8, "0"), "hex")
}

const golden = checksummed(body)

const reasonOf = (bytes: Uint8Array, group = groupId) =>
  Result.match(NamesRecord.decode(group, bytes), {
    onSuccess: () => "accepted",
    onFailure: ({ reason }) => reason
  })

describe("NamesRecord, which stores the salt and earlier name keys of a sealed file,", () => {
  it("encodes a sample to the expected fixed bytes, and decodes them again", () => {
    expect(Buffer.from(NamesRecord.key).toString()).toBe("names")
    expect(NamesRecord.encode(groupId, record)).toEqual(golden)
    expect(Result.getOrThrow(NamesRecord.decode(groupId, golden))).toEqual(record)
  })

  it("fails to decode if any bit is flipped, if it is truncated, or if the group id differs", () => {
    for (let bit = 0; bit < 8 * golden.length; bit++) {
      const damaged = Buffer.from(golden)
      damaged[bit >>> 3]! ^= 1 << (bit & 7)
      expect(reasonOf(damaged)).toBe("checksumMismatch")
    }
    for (let length = 0; length < golden.length; length++) {
      expect(reasonOf(golden.subarray(0, length))).not.toBe("accepted")
    }
    expect(reasonOf(golden, 4 as GroupId)).toBe("checksumMismatch")
  })

  it("fails to decode if its version is unknown or its body is too short, even with a valid checksum", () => {
    expect(reasonOf(checksummed(`02${body.slice(2)}`))).toBe("malformed")
    expect(reasonOf(checksummed(body.slice(0, 2 * 24)))).toBe("malformed")
  })
})
