/**
 * Client sessions: the part of the replicated state by which a repeated write is answered and not
 * applied again (SPEC §7; Raft thesis §6.3). Their writes are those of {@link SessionWrites}.
 *
 * What must never happen: a session expired that was used since it was looked at; a decision that is not the
 * same on every replica. Proof: `SessionTable.test.ts`.
 */
import * as Envelope from "../encryption/Envelope.ts"
import type { GroupId, LogIndex } from "../Ids.ts"
import { invariant } from "../Invariant.ts"
import * as Span from "../kv/Span.ts"
import * as Limits from "../Limits.ts"
import type { IdleSession } from "../log/Payload.ts"
import type { SessionId } from "../log/Request.ts"
import type { Row, StateReader, StateTransaction } from "../state/StateTransaction.ts"
import { TooManySessions } from "./Errors.ts"
import * as SessionRecord from "./SessionRecord.ts"
import * as StoredResults from "./StoredResults.ts"

/** What became of opening one. */
export type OpenOutcome =
  | { readonly _tag: "Opened" }
  /** It was there: who opens it repeats itself. */
  | { readonly _tag: "AlreadyOpen" }
  | { readonly _tag: "Refused"; readonly refusal: TooManySessions }

/** Throws `RecordCorrupted`. */
export function open(
  transaction: StateTransaction,
  groupId: GroupId,
  { index, sessionId }: { readonly sessionId: SessionId; readonly index: LogIndex }
): OpenOutcome {
  const key = SessionRecord.sessionKey(sessionId)
  if (transaction.get("sessions", key) !== undefined) return { _tag: "AlreadyOpen" }
  const count = countOf(transaction, groupId)
  if (count >= Limits.sessionsMax) {
    const { sessionsMax } = Limits
    return { _tag: "Refused", refusal: new TooManySessions({ sessionsMax }) }
  }
  const fresh = { lastIndex: index, floor: 0, resultCount: 0, resultBytes: 0 }
  transaction.put("sessions", key, SessionRecord.encodeSession(groupId, key, fresh))
  putCount(transaction, groupId, count + 1)
  return { _tag: "Opened" }
}

/**
 * Ends these sessions and forgets their results, except those that were used since; returns how many
 * were ended. Throws `RecordCorrupted`.
 */
export function expire(
  transaction: StateTransaction,
  groupId: GroupId,
  sessions: ReadonlyArray<IdleSession>
): number {
  let expired = 0
  for (const { lastIndex, sessionId } of sessions) {
    const session = StoredResults.sessionOf(transaction, groupId, sessionId)
    if (session?.lastIndex !== lastIndex) continue
    for (const { key } of StoredResults.rowsOf(transaction, { sessionId, floor: session.floor })) {
      transaction.remove("sessions", key)
    }
    transaction.remove("sessions", SessionRecord.gatheredKey(sessionId))
    transaction.remove("sessions", SessionRecord.sessionKey(sessionId))
    expired += 1
  }
  if (expired > 0) putCount(transaction, groupId, countOf(transaction, groupId) - expired)
  return expired
}

/**
 * Seals results anew that are in clear or under an old storage DEK; they are answered as before. A session
 * may have a little more than it is to have then, until its next write. Returns how many it has sealed.
 * Throws `RecordCorrupted`.
 */
export function reseal(
  transaction: StateTransaction,
  context: StoredResults.Context,
  rows: ReadonlyArray<Row>
): number {
  const { groupId, sidecar } = context
  let count = 0
  for (const row of rows) {
    const stored = StoredResults.orThrow(SessionRecord.decodeResult(groupId, row))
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
    invariant(session !== undefined, "a recorded result has its session")
    const resultBytes = session.resultBytes + bytes.length - row.value.length
    const key = SessionRecord.sessionKey(write.sessionId)
    const grown = SessionRecord.encodeSession(groupId, key, { ...session, resultBytes })
    if (resultBytes !== session.resultBytes) transaction.put("sessions", key, grown)
  }
  return count
}

/** The session as {@link expire} is told of it, if there is one. Throws `RecordCorrupted`. */
export function seen(
  reader: StateReader,
  groupId: GroupId,
  sessionId: SessionId
): IdleSession | undefined {
  const session = StoredResults.sessionOf(reader, groupId, sessionId)
  return session === undefined ? undefined : { sessionId, lastIndex: session.lastIndex }
}

/** The sessions in order of their ids, behind `after`; for the leader, who expires idle ones. */
export function list(
  reader: StateReader,
  groupId: GroupId,
  { after, limit }: { readonly after: SessionId | undefined; readonly limit: number }
): ReadonlyArray<IdleSession> {
  const from =
    after === undefined ? Buffer.from([0x01]) : Span.behind(SessionRecord.sessionKey(after))
  const rows = reader.range("sessions", { from, until: Buffer.from([0x02]), limit })
  return rows.map((row) => ({
    sessionId: Buffer.from(row.key).toString("hex", 1) as SessionId,
    lastIndex: StoredResults.orThrow(SessionRecord.decodeSession(groupId, row)).lastIndex
  }))
}

function countOf(reader: StateReader, groupId: GroupId): number {
  const record = reader.get("sessions", SessionRecord.countKey)
  return record === undefined
    ? 0
    : StoredResults.orThrow(SessionRecord.decodeCount(groupId, record))
}

function putCount(transaction: StateTransaction, groupId: GroupId, count: number): void {
  invariant(count >= 0 && count <= Limits.sessionsMax, "sessions are counted as they are")
  transaction.put("sessions", SessionRecord.countKey, SessionRecord.encodeCount(groupId, count))
}
