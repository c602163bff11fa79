/** SPEC §26: a recovery applies each write of a damaged session once, and counts it. */
import { expect, it } from "vitest"
import { RecordCorrupted } from "../../../../src/domain/base/bytes/Errors.ts"
import type { LogIndex } from "../../../../src/domain/Ids.ts"
import type { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import { SessionUnknown } from "../../../../src/domain/store/session/Errors.ts"
import { RetryDoubts } from "../../../../src/domain/store/session/RetryDoubts.ts"
import type { Known } from "../../../../src/domain/store/session/SessionWrites.ts"

const sessionId = "ab".repeat(16) as SessionId
const damageIn = (record: string) => (): never => {
  throw new RecordCorrupted({ record, groupId: 0, reason: "checksumMismatch" })
}
const unknown = (): Known => ({ _tag: "Refused", refusal: new SessionUnknown({ sessionId }) })

function replay(hasLostRows = false) {
  const doubts = new RetryDoubts({ hasLostRows })
  const write = (index: number, sequence: number, lookUp: () => Known = damageIn("sessions")) =>
    doubts.find({ sessionId, sequence, place: { index: index as LogIndex, position: 0 } }, lookUp)
      ?._tag ?? "applied"
  return { doubts, write }
}

it("a recovery's log replay with a damaged session table still detects a retried write, even if the same entries are replayed twice", () => {
  const { doubts, write } = replay()
  for (let attempt = 0; attempt < 2; attempt++)
    expect([write(5, 1), write(6, 2), write(7, 1)]).toEqual(["applied", "applied", "Repeated"])
  expect([5, 7].map((index) => doubts.countThrough(index as LogIndex))).toEqual([1, 2])
})

it("a recovery's log replay applies the write of an unknown session if damage made it skip the OpenSession command", () => {
  const { doubts, write } = replay()
  expect(write(4, 1, unknown)).toBe("Refused")
  doubts.around({ _tag: "OpenSession", sessionId }, 5 as LogIndex, damageIn("sessions"))
  expect(write(6, 1, unknown)).toBe("applied")
})

it("a recovery's log replay applies the write of an unknown session if the session table has lost rows", () => {
  const { write } = replay(true)
  expect([write(4, 1, () => ({ _tag: "New" })), write(5, 2, unknown)]).toEqual(["New", "applied"])
})

it("a recovery's log replay treats a repeated sequence number as a new write once its session has expired", () => {
  const { doubts, write } = replay()
  write(5, 1)
  const sessions = [{ sessionId, lastIndex: 5 as LogIndex }]
  doubts.around({ _tag: "ExpireSessions", sessions }, 6 as LogIndex, damageIn("sessions"))
  expect([write(8, 1), write(9, 1)]).toEqual(["applied", "Repeated"])
})

it("a recovery's log replay, which tolerates a damaged session table, still throws on damage in the kv table", () => {
  const step = { _tag: "Reseal", keyId: 1 as never, rowsMax: 1, bytesMax: 1 } as const
  expect(() => replay().doubts.around(step, 5 as LogIndex, damageIn("kv"))).toThrow("is damaged")
})
