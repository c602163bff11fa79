/** SPEC §8, §18: the audit examines every row of a state. An unreadable row counts as unproven. */
import { expect, it } from "vitest"
import { StateAudit } from "../../../../src/domain/encryption/audit/StateAudit.ts"
import type { GroupId, LogIndex, Revision } from "../../../../src/domain/Ids.ts"
import type { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import { keyText } from "../../../../src/domain/storage/Changes.ts"
import type { StateReader } from "../../../../src/domain/storage/StateTransaction.ts"
import * as Value from "../../../../src/domain/store/kv/Value.ts"
import * as SessionRecord from "../../../../src/domain/store/session/SessionRecord.ts"
import * as HistoryRecord from "../../../../src/domain/store/watch/HistoryRecord.ts"
import { SortedTable } from "../../../../src/layers/storage/MemoryTables.ts"

const groupId = 0 as GroupId
const sealed = (keyId: number) => Buffer.concat([Buffer.of(1, 0, 0, 0, 0, keyId), Buffer.alloc(40)])

it("an encryption audit of the state counts each value and each stored write result as plaintext, encrypted or unreadable", () => {
  const tables = {
    ...{ kv: new SortedTable(), sessions: new SortedTable(), history: new SortedTable() }
  }
  const value = (isSealed: boolean, bytes: Uint8Array) =>
    Value.encode({ isSealed, bytes, revision: 1 as Revision, createRevision: 1 as Revision })
  const put = (at: number, bytes: Buffer) => tables.kv.set(keyText(Buffer.from(`k${at}`)), bytes)
  // These plaintext values look like envelopes.
  for (let at = 0; at < 600; at++) put(at, value(false, sealed(3)))
  for (let at = 600; at < 900; at++) put(at, value(true, sealed(at % 2 === 0 ? 3 : 4)))
  put(1_000, Buffer.from("no header"))
  put(1_001, value(true, Buffer.of(1)))
  put(1_002, value(true, sealed(6)))
  // This value ends a page before the page has its full number of rows.
  put(1_003, value(false, Buffer.alloc(300_000)))
  put(1_004, Buffer.concat([HistoryRecord.removal, Buffer.from("not a removal")]))

  // Old values count like current values. A removal has no value.
  const old = (revision: number, bytes: Uint8Array) => {
    const key = HistoryRecord.rowKeyOf(revision as Revision, Buffer.from("old"))
    tables.history.set(keyText(key), Buffer.from(bytes))
  }
  old(7, value(true, sealed(4)))
  old(8, value(false, Buffer.of(1)))
  old(9, HistoryRecord.removal)

  const sessionId = "a".repeat(32) as SessionId
  const session = SessionRecord.sessionKey(sessionId)
  const opened = { lastIndex: 1 as LogIndex, floor: 0, resultCount: 2, resultBytes: 2 }
  tables.sessions.set(keyText(SessionRecord.countKey), SessionRecord.encodeCount(groupId, 1))
  tables.sessions.set(keyText(session), SessionRecord.encodeSession(groupId, session, opened))
  const result = (sequence: number, isSealed: boolean) => {
    const key = SessionRecord.resultKey({ sessionId, sequence })
    const place = { index: 1 as LogIndex, position: 0 }
    const record = SessionRecord.encodeResult(groupId, key, {
      ...place,
      isSealed,
      bytes: sealed(5)
    })
    if (sequence === 3) record[20]! ^= 1
    tables.sessions.set(keyText(key), record)
  }
  result(1, false)
  result(2, true)
  result(3, false)

  const reader = {
    get: () => undefined,
    range: (table: keyof typeof tables, range: Parameters<SortedTable["range"]>[0]) =>
      tables[table].range(range)
  } as StateReader
  const keys = [3, 4, 5, 6].map((id) => ({ id, purpose: id === 6 ? "raft" : "storage" }))
  const audit = new StateAudit(reader, { groupId, sidecar: { keys } as never })
  while (!audit.isComplete) audit.next()
  expect(audit.valueRowCount).toBe(908)
  expect(audit.values.count).toEqual({
    clearCount: 602,
    unreadableCount: 4,
    sealed: [
      { keyId: 3, count: 150 },
      { keyId: 4, count: 151 }
    ]
  })
  expect(audit.results.count).toEqual({
    clearCount: 1,
    unreadableCount: 1,
    sealed: [{ keyId: 5, count: 1 }]
  })
})
