import { describe, expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import { GroupId, LogIndex } from "../../../src/domain/Ids.ts"
import * as FileCreationRecord from "../../../src/domain/storage/FileCreationRecord.ts"
import { describeTotalDecoder, hex } from "../base/bytes/Decoding.ts"

const groupId = 7 as GroupId
// Checksums: Python's zlib.crc32(b"writtenAnew/log\0" + 0007 + the 9 bytes before), and of "/state".
const golden = {
  log: hex("01 0000000000001122 236dd063"),
  state: hex("01 0000000000001122 33741cbd")
}

describe("FileCreationRecord", () => {
  it("encodes to different fixed bytes for the log file and the state file, and neither decodes as the other", () => {
    for (const environment of ["log", "state"] as const) {
      const record = FileCreationRecord.encode(environment, groupId, 0x1122 as LogIndex)
      expect(record).toEqual(golden[environment])
      const other = environment === "log" ? "state" : "log"
      expect(Result.isFailure(FileCreationRecord.decode(other, groupId, record))).toBe(true)
    }
  })

  it.prop(
    "decodes to the encoded log index, for any index and group id",
    { groupId: GroupId, index: LogIndex },
    ({ groupId, index }) => {
      const record = FileCreationRecord.encode("state", groupId, index)
      expect(Result.getOrThrow(FileCreationRecord.decode("state", groupId, record))).toBe(index)
    },
    { arbitrary: { runs: 100, seed: 14 } }
  )
})

describeTotalDecoder("file creation record", {
  decode: (bytes) => FileCreationRecord.decode("log", groupId, bytes),
  encode: (index) => FileCreationRecord.encode("log", groupId, index),
  valid: [golden.log],
  failures: ["RecordCorrupted"],
  isDelimited: true
})
