/**
 * The replicated state of client sessions. Sessions let a node answer a repeated write without applying it
 * again (SPEC §7; Raft thesis §6.3). {@link SessionWrites} handles the writes themselves.
 *
 * The leader expires idle sessions with a log entry. If a session is used again before that entry is applied,
 * the session is kept. Every replica makes the same decisions. Proof: `SessionTable.test.ts`.
 */
import * as Result from "effect/Result"
import * as Envelope from "../../encryption/Envelope.ts"
import type { GroupId, LogIndex } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import * as Limits from "../../Limits.ts"
import * as Owner from "../../membership/grants/Owner.ts"
import type { IdleSession } from "../../replication/log/Payload.ts"
import type { SessionId } from "../../replication/log/Request.ts"
import type { Row, StateReader, StateTransaction } from "../../storage/StateTransaction.ts"
import * as Span from "../kv/Span.ts"
import { TooManySessions } from "./Errors.ts"
import * as SessionRecord from "./SessionRecord.ts"
import * as StoredResults from "./StoredResults.ts"

/** The outcome of opening a session. */
export type OpenOutcome =
  | { readonly _tag: "Opened" }
  /** The session already exists, so the request is a retry. */
  | { readonly _tag: "AlreadyOpen" }
  | { readonly _tag: "Refused"; readonly refusal: TooManySessions }

/** Opens a session, unless it exists or the session limit is reached. Throws `RecordCorrupted`. */
export function open(
  transaction: StateTransaction,
  groupId: GroupId,
  { index, sessionId }: { readonly sessionId: SessionId; readonly index: LogIndex }
): OpenOutcome {
  if (StoredResults.sessionOf(transaction, groupId, sessionId)) return { _tag: "AlreadyOpen" }
  const count = countOf(transaction, groupId)
  if (count >= Limits.sessionsMax) {
    const { sessionsMax } = Limits
    return { _tag: "Refused", refusal: new TooManySessions({ sessionsMax }) }
  }
  const key = SessionRecord.sessionKey(sessionId)
  const session = { lastIndex: index, floor: 0, resultCount: 0, resultBytes: 0 }
  transaction.put("sessions", key, SessionRecord.encodeSession(groupId, key, session))
  putCount(transaction, groupId, count + 1)
  return { _tag: "Opened" }
}

/**
 * Ends these sessions and deletes their results. Skips any session that was used after the leader found it
 * idle. Returns the number of ended sessions. Throws `RecordCorrupted`.
 *
 * A sole member passes damaged results, because it has no peer to differ from, and no entry needs the
 * results of an ended session.
 */
export function expire(
  transaction: StateTransaction,
  groupId: GroupId,
  sessions: ReadonlyArray<IdleSession>,
  { isSole = false } = {}
): number {
  let expiredCount = 0
  for (const { lastIndex, sessionId } of sessions) {
    const session = StoredResults.sessionOf(transaction, groupId, sessionId)
    if (session?.lastIndex !== lastIndex) continue
    for (const row of StoredResults.rowsOf(transaction, { ...session, sessionId }, isSole)) {
      if (row.lost !== undefined) throw SessionRecord.missing(groupId)
      transaction.remove("sessions", row.key)
    }
    transaction.remove("sessions", SessionRecord.gatheredKey(sessionId))
    transaction.remove("sessions", SessionRecord.sessionKey(sessionId))
    expiredCount += 1
  }
  if (expiredCount > 0) putCount(transaction, groupId, countOf(transaction, groupId) - expiredCount)
  return expiredCount
}

/**
 * Encrypts the results in `rows` with the active storage DEK, and skips any result that is already encrypted
 * with that DEK. Returns the number of rewritten records. Throws `RecordCorrupted`.
 *
 * Encrypting a plaintext result keeps its content, but makes its record larger. A session can therefore
 * slightly exceed its byte limit until the session's next write.
 */
export function reseal(
  transaction: StateTransaction,
  context: StoredResults.Context,
  rows: ReadonlyArray<Row>
): number {
  const { groupId, sidecar } = context
  let count = 0
  for (const row of rows) {
    const stored = Result.getOrThrow(SessionRecord.decodeResult(groupId, row))
    const isUnderActive = Envelope.keyIdOf(stored.bytes) === sidecar.active.storage
    if (stored.isSealed && isUnderActive) continue
    const write = SessionRecord.writeOf(row.key)
    const result = StoredResults.resultOf(stored, context, write)
    const { index, position } = stored
    const place = { index, position }
    const bytes = SessionRecord.encodeResult(groupId, row.key, {
      ...place,
      ...StoredResults.sealed(context, { ...place, ...write }, result)
    })
    transaction.put("sessions", row.key, bytes)
    count += 1
    if (write.sequence === 0) continue
    const session = StoredResults.sessionOf(transaction, groupId, write.sessionId)
    if (session === undefined) throw SessionRecord.missing(groupId)
    const resultBytes = session.resultBytes + bytes.length - row.value.length
    const key = SessionRecord.sessionKey(write.sessionId)
    const record = SessionRecord.encodeSession(groupId, key, { ...session, resultBytes })
    if (resultBytes !== session.resultBytes) transaction.put("sessions", key, record)
  }
  return count
}

/**
 * Returns the session's id and the index of its last use, or `undefined` if the session does not exist.
 * Throws `RecordCorrupted`.
 */
export function seen(
  reader: StateReader,
  groupId: GroupId,
  sessionId: SessionId
): IdleSession | undefined {
  const session = StoredResults.sessionOf(reader, groupId, sessionId)
  return session === undefined ? undefined : { sessionId, lastIndex: session.lastIndex }
}

/** Returns sessions in id order, starting after the given id. The leader uses this to find idle sessions. */
export function list(
  reader: StateReader,
  groupId: GroupId,
  { after, limit, through }: Owner.IdPage<SessionId>
): ReadonlyArray<IdleSession> {
  const from =
    after === undefined ? SessionRecord.sessionsFrom : Span.behind(SessionRecord.sessionKey(after))
  const until =
    through === undefined
      ? SessionRecord.resultsFrom
      : Span.behind(SessionRecord.sessionKey(through))
  const rows = reader.range("sessions", { from, until, limit })
  return rows.map((row) => ({
    sessionId: Buffer.from(row.key).toString("hex", 1) as SessionId,
    lastIndex: Result.getOrThrow(SessionRecord.decodeSession(groupId, row)).lastIndex
  }))
}

/** Returns the sessions whose ids begin with this owner. Throws `RecordCorrupted`. */
export const ownedBy = (
  reader: StateReader,
  groupId: GroupId,
  owner: string
): ReadonlyArray<IdleSession> => list(reader, groupId, Owner.idsOf(owner, Limits.ownedSessionsMax))

/** Returns the number of open sessions. Throws `RecordCorrupted`. */
export function countOf(reader: StateReader, groupId: GroupId): number {
  const record = reader.get("sessions", SessionRecord.countKey)
  return record === undefined ? 0 : Result.getOrThrow(SessionRecord.decodeCount(groupId, record))
}

/** Throws `RecordCorrupted` if the record of a session has vanished, which its neighbours cannot show. */
export function requireAll(reader: StateReader, groupId: GroupId): void {
  const range = { from: SessionRecord.sessionsFrom, until: SessionRecord.resultsFrom }
  if (reader.range("sessions", range).length < countOf(reader, groupId))
    throw SessionRecord.missing(groupId)
}

function putCount(transaction: StateTransaction, groupId: GroupId, count: number): void {
  if (count < 0) throw SessionRecord.missing(groupId)
  invariant(count <= Limits.sessionsMax, "the session count is within its limit")
  transaction.put("sessions", SessionRecord.countKey, SessionRecord.encodeCount(groupId, count))
}
