import { describe, expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import type { LogIndex } from "../../../../src/domain/Ids.ts"
import * as SnapshotHeader from "../../../../src/domain/replication/snapshot/SnapshotHeader.ts"
import { describeTotalDecoder, failureOf, hex, int } from "../../base/bytes/Decoding.ts"

const header = (ceiling: number, cutover: number) => ({
  ceiling: ceiling as LogIndex,
  cutover: cutover as LogIndex
})

// Written by hand from SPEC §16: "SEALSNP1" is 5345414c534e5031.
const v1 = hex("5345414c534e5031 0000000000010203")
const v2 = hex("5345414c534e5032 0010 0000000000010203 0000000000000405")
const v2Longer = hex("5345414c534e5032 0013 0000000000010203 0000000000000405 aabbcc")

const decode = (bytes: Uint8Array) => Result.getOrThrow(SnapshotHeader.decode(bytes))

describe("a snapshot's header", () => {
  it("is encoded as version 1 without a cutover index, and as version 2 with one", () => {
    expect(SnapshotHeader.encode(header(0x010203, 0))).toEqual(v1)
    expect(SnapshotHeader.encode(header(0x010203, 0x0405))).toEqual(v2)
  })

  it("is decoded in versions 1 and 2, together with the offset at which the snapshot's body starts", () => {
    const body = Buffer.from("body")
    expect(decode(Buffer.concat([v1, body]))).toEqual({ header: header(0x010203, 0), bodyFrom: 16 })
    expect(decode(Buffer.concat([v2, body]))).toEqual({
      header: header(0x010203, 0x0405),
      bodyFrom: 26
    })
  })

  it("is decoded with the correct offset of the body even if a newer release has added fields", () => {
    const read = decode(Buffer.concat([v2Longer, Buffer.from("body")]))
    expect(read).toEqual({ header: header(0x010203, 0x0405), bodyFrom: 29 })
    const longest = Buffer.alloc(SnapshotHeader.bytesMax)
    v2.copy(longest)
    longest.writeUInt16BE(0xffff, 8)
    expect(decode(longest).bodyFrom).toBe(SnapshotHeader.bytesMax)
  })

  it("fails to decode with any version other than 1 or 2, or with the wrong magic bytes", () => {
    for (let version = 0; version < 256; version++) {
      const bytes = Buffer.from(v2)
      bytes[7] = version
      const read = SnapshotHeader.decode(bytes)
      if (version === 0x31 || version === 0x32) expect(Result.isSuccess(read)).toBe(true)
      else expect(failureOf(read)).toMatchObject({ _tag: "SnapshotVersionUnknown", version })
    }
    const other = SnapshotHeader.decode(Buffer.from("SEALSNQ1 and more of it"))
    expect(failureOf(other)).toMatchObject({ _tag: "SnapshotCorrupted", reason: "notASnapshot" })
    const three = Buffer.from("SEALSNP3")
    expect(failureOf(SnapshotHeader.decode(three)).message).toContain("version 3")
  })

  it("fails to decode if it is truncated at any length", () => {
    for (const bytes of [v1, v2, v2Longer]) {
      for (let length = 0; length < bytes.length; length++) {
        const failure = failureOf(SnapshotHeader.decode(bytes.subarray(0, length)))
        expect(failure).toMatchObject({ _tag: "SnapshotCorrupted", reason: "truncated" })
      }
    }
    const short = hex("5345414c534e5032 000f 0000000000010203 0000000000000405")
    expect(failureOf(SnapshotHeader.decode(short))).toMatchObject({ reason: "truncated" })
  })

  it("is refused if its index is out of range or below the cutover index, or if version 2 has no cutover index", () => {
    const refused = (digits: string) => failureOf(SnapshotHeader.decode(hex(digits)))
    const v2Of = (ceiling: string, cutover: string) =>
      refused(`5345414c534e5032 0010 ${ceiling} ${cutover}`)
    expect(refused("5345414c534e5031 0000000000000000")).toMatchObject({ reason: "outOfRange" })
    expect(refused("5345414c534e5031 0020000000000000")).toMatchObject({ reason: "outOfRange" })
    expect(v2Of("0000000000000005", "0000000000000006")).toMatchObject({ reason: "outOfRange" })
    expect(v2Of("0000000000000005", "0000000000000000")).toMatchObject({ reason: "notCanonical" })
    expect(() => SnapshotHeader.encode(header(5, 6))).toThrow("cutover is not after")
    expect(() => SnapshotHeader.encode(header(0, 0))).toThrow("at least one entry")
  })

  it.prop(
    "round-trips, even if the snapshot's index equals the cutover index",
    { ceiling: int(1, Number.MAX_SAFE_INTEGER), below: int(0, 1000) },
    ({ below, ceiling }) => {
      for (const cutover of [0, Math.max(1, ceiling - below), ceiling]) {
        const written = header(ceiling, cutover)
        const bytes = SnapshotHeader.encode(written)
        expect(decode(bytes)).toEqual({ header: written, bodyFrom: bytes.length })
      }
    },
    { arbitrary: { runs: 200, seed: 41 } }
  )
})

describeTotalDecoder("snapshot header", {
  decode: SnapshotHeader.decode,
  valid: [v1, v2, v2Longer],
  failures: ["SnapshotCorrupted", "SnapshotVersionUnknown"]
})
