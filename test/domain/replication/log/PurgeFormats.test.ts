/** SPEC §7, §8: the bytes of a purge's commands and of its record. */
import * as Result from "effect/Result"
import { expect, it } from "vitest"
import type { GroupId, LogIndex, Revision } from "../../../../src/domain/Ids.ts"
import * as Payload from "../../../../src/domain/replication/log/Payload.ts"
import type { PurgeCommand } from "../../../../src/domain/replication/log/PurgeCommand.ts"
import type { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import * as PurgeRecord from "../../../../src/domain/storage/PurgeRecord.ts"

const begunIndex = 7 as LogIndex
const sessionId = "ab".repeat(16) as SessionId

it.for<[string, PurgeCommand]>([
  ["0d010000ea60", { _tag: "BeginPurge", graceMillis: 60_000 }],
  [
    `0d02000000000000000701${sessionId}0000000000000003`,
    { _tag: "PurgeResults", begunIndex, writes: [{ sessionId, sequence: 3 }] }
  ],
  ["0d030000000000000007", { _tag: "PurgeHistory", begunIndex }],
  ["0d040000000000000007", { _tag: "FinishPurge", begunIndex }]
])("a purge command encodes to the expected bytes, and decodes back: %s", ([hex, command]) => {
  expect(Payload.encode(command).toString("hex")).toBe(hex)
  expect(Result.getOrThrow(Payload.decode(Buffer.from(hex, "hex")))).toEqual(command)
})

it("the on-disk record of a purge's progress encodes to the expected bytes, and decodes back", () => {
  const purge: PurgeRecord.Purge = {
    stage: "files",
    revision: 5 as Revision,
    begunIndex,
    endedIndex: 9 as LogIndex,
    graceMillis: 1
  }
  const record = PurgeRecord.encode(0 as GroupId, purge)
  expect(record.subarray(0, -4).toString("hex")).toBe(
    "010300000000000000050000000000000007000000000000000900000001"
  )
  expect(Result.getOrThrow(PurgeRecord.decode(0 as GroupId, record))).toEqual(purge)
})
