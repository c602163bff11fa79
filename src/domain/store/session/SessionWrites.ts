/**
 * Applies each write of a client session once (SPEC §7). The write and its result are stored in the same
 * commit. If any leader proposes a write with the same sequence number again, the stored result is returned.
 *
 * A session is loaded from the state when it is first needed, and then cached. In the state, a session's
 * small results share one row, and each large result has its own row. Only the latest results are kept. A
 * retry of an older write is refused, because it is no longer known whether that write was applied.
 *
 * A write is never applied twice. When a result is dropped, the session's `floor` rises to that result's
 * sequence number, and writes up to the floor are refused.
 *
 * All replicas must store identical session records. A record must therefore not depend on what a replica has
 * cached, or on how the replica groups log entries into commits.
 * Proof: `SessionTable.test.ts`, against a map.
 */
import * as Result from "effect/Result"
import { asBuffer } from "../../base/bytes/ByteReader.ts"
import { invariant } from "../../Invariant.ts"
import * as Limits from "../../Limits.ts"
import type { SessionId, SessionSequence } from "../../replication/log/Request.ts"
import type { StateReader, StateTransaction } from "../../storage/StateTransaction.ts"
import { ValueCorrupted } from "../kv/Errors.ts"
import { SequenceForgotten, SessionUnknown } from "./Errors.ts"
import * as SessionRecord from "./SessionRecord.ts"
import * as SessionTable from "./SessionTable.ts"
import * as StoredResults from "./StoredResults.ts"

/** The outcome of looking up a write. */
export type Known =
  | { readonly _tag: "New" }
  | { readonly _tag: "Repeated"; readonly result: Uint8Array }
  | { readonly _tag: "Refused"; readonly refusal: SessionUnknown | SequenceForgotten }

export interface Write extends SessionSequence {
  readonly place: SessionRecord.Place
  readonly result: Uint8Array
}

/** A result that the session still holds. */
interface CachedResult {
  readonly sequence: number
  /** The bytes that this result adds to `Session.resultBytes`. */
  readonly size: number
  /** The result as a Latin-1 string, or `undefined` if the result has a record of its own in the state. */
  readonly latin1: string | undefined
}

interface CachedSession {
  readonly sessionId: SessionId
  session: SessionRecord.Session
  /** Sorted by ascending sequence. */
  readonly results: Array<CachedResult>
  /** The total size of the session's small results, which are stored together in one record. */
  gatheredBytes: number
  /** The log position of the session's newest unsaved write, or `undefined` if all writes are saved. */
  place: SessionRecord.Place | undefined
  /** Whether the shared record for this session's small results exists in the state. */
  hasGathered: boolean
}

/**
 * The maximum size of a small result. All small results of a session share one record, and a larger result
 * gets a record of its own. The limit is low because the shared record is rewritten for every write.
 */
const gatheredLengthMax = 64
/** The maximum number of cached sessions. A session that is not cached is read from the state again. */
const cachedSessionsMax = 512

/**
 * Detects repeated writes, and stores the results of new writes. Mutable: each `Applier` has its own
 * instance.
 */
export class SessionWrites {
  private readonly cache = new Map<SessionId, CachedSession>()
  private readonly unsaved = new Set<CachedSession>()
  /** The sessions are counted only at the first refusal, so that a client cannot make a node repeat that. */
  private hasCounted = false

  /** Looks up whether a write is new, repeated or refused. Throws `RecordCorrupted` and `ValueCorrupted`. */
  find(reader: StateReader, context: StoredResults.Context, write: SessionSequence): Known {
    const { sequence, sessionId } = write
    const cached = this.load(reader, context, sessionId)
    if (cached === undefined) {
      if (!this.hasCounted) SessionTable.requireAll(reader, context.groupId)
      this.hasCounted = true
      return { _tag: "Refused", refusal: new SessionUnknown({ sessionId }) }
    }
    const { floor } = cached.session
    if (sequence <= floor) {
      return { _tag: "Refused", refusal: new SequenceForgotten({ sessionId, sequence, floor }) }
    }
    const entry = cached.results[positionOf(cached.results, sequence)]
    if (entry?.sequence !== sequence) return { _tag: "New" }
    if (entry.latin1 !== undefined) {
      return { _tag: "Repeated", result: Buffer.from(entry.latin1, "latin1") }
    }
    const key = SessionRecord.resultKey(write)
    const value = reader.get("sessions", key)
    if (value === undefined) throw SessionRecord.missing(context.groupId)
    const stored = Result.getOrThrow(SessionRecord.decodeResult(context.groupId, { key, value }))
    return { _tag: "Repeated", result: StoredResults.resultOf(stored, context, write) }
  }

  /**
   * Stores the result of a write. The caller must first look up the write with {@link find}, in the same
   * transaction, and that lookup must return `New`.
   */
  record(
    transaction: StateTransaction,
    context: StoredResults.Context & { readonly gathers: boolean },
    { place, result, sequence, sessionId }: Write
  ): void {
    const cached = this.cache.get(sessionId)
    invariant(cached !== undefined, "a write is looked up before it is recorded")
    let entry: CachedResult
    if (context.gathers && result.length <= gatheredLengthMax) {
      const latin1 = asBuffer(result).toString("latin1")
      entry = { sequence, size: SessionRecord.gatheredBytes(result.length), latin1 }
      cached.gatheredBytes += entry.size
    } else {
      const key = SessionRecord.resultKey({ sessionId, sequence })
      const record = StoredResults.encode(context, key, { ...place, result })
      transaction.put("sessions", key, record)
      entry = { sequence, size: record.length, latin1: undefined }
    }
    cached.results.splice(positionOf(cached.results, sequence), 0, entry)
    const { floor, resultBytes, resultCount } = cached.session
    cached.session = {
      lastIndex: place.index,
      floor,
      resultCount: resultCount + 1,
      resultBytes: resultBytes + entry.size
    }
    cached.place = place
    this.unsaved.add(cached)
    forgetOldest(transaction, cached)
  }

  /** Returns the newest write whose result the session holds. Throws like {@link find}. */
  newest(
    reader: StateReader,
    context: StoredResults.Context,
    sessionId: SessionId
  ): SessionSequence | undefined {
    const result = this.load(reader, context, sessionId)?.results.at(-1)
    return result && { sessionId, sequence: result.sequence }
  }

  /**
   * Drops a session's results up to and including `sequence`. The session stays open. `place` must be in the
   * current entry, because its index decides whether the remaining small results are sealed.
   */
  dropThrough(
    transaction: StateTransaction,
    context: StoredResults.Context,
    { place, sequence, sessionId }: Omit<Write, "result">
  ): void {
    const cached = this.load(transaction, context, sessionId)
    while (cached?.results[0] !== undefined && cached.results[0].sequence <= sequence) {
      dropOldest(transaction, cached)
      cached.place = place
      this.unsaved.add(cached)
    }
  }

  /** Saves the sessions that the current log entry has changed. Call this before applying the next entry. */
  save(transaction: StateTransaction, context: StoredResults.Context): void {
    for (const cached of this.unsaved) {
      const { gatheredBytes, place, session, sessionId } = cached
      invariant(place !== undefined, "an unsaved session has a write")
      const { groupId } = context
      const sessionKey = SessionRecord.sessionKey(sessionId)
      transaction.putLate("sessions", sessionKey, SessionRecord.sessionRecordBytes, () =>
        SessionRecord.encodeSession(groupId, sessionKey, session)
      )
      const key = SessionRecord.gatheredKey(sessionId)
      if (gatheredBytes > 0) putGathered(transaction, context, cached, { key, place })
      else if (cached.hasGathered) transaction.remove("sessions", key)
      cached.hasGathered = gatheredBytes > 0
      cached.place = undefined
    }
    this.unsaved.clear()
    for (const sessionId of this.cache.keys()) {
      if (this.cache.size <= cachedSessionsMax) break
      this.cache.delete(sessionId)
    }
  }

  /** Clears the cache. Call it when a commit is abandoned, or when other code has changed the sessions. */
  forget(): void {
    this.cache.clear()
    this.unsaved.clear()
  }

  private load(
    reader: StateReader,
    context: StoredResults.Context,
    sessionId: SessionId
  ): CachedSession | undefined {
    const cached = this.cache.get(sessionId)
    if (cached !== undefined) return cached
    const session = StoredResults.sessionOf(reader, context.groupId, sessionId)
    if (session === undefined) return undefined
    // The session counts its results, so a read that can find nothing is left out.
    const { floor, resultCount } = session
    const gathered = resultCount === 0 ? [] : gatheredOf(reader, context, sessionId)
    const rows =
      gathered.length === resultCount ? [] : StoredResults.rowsOf(reader, { sessionId, floor })
    if (gathered.length + rows.length !== resultCount) throw SessionRecord.missing(context.groupId)
    const results: Array<CachedResult> = gathered.map(({ latin1, sequence }) => ({
      sequence,
      latin1,
      size: SessionRecord.gatheredBytes(latin1.length)
    }))
    const gatheredBytes = results.reduce((sum, { size }) => sum + size, 0)
    for (const row of rows) {
      const sequence = SessionRecord.sequenceOf(row.key)
      results.push({ sequence, size: StoredResults.costOf(context, row), latin1: undefined })
    }
    results.sort((one, other) => one.sequence - other.sequence)
    const hasGathered = gathered.length > 0
    // The steps of an earlier rewrite have added their growth to the stored total, which `costOf` leaves out.
    const resultBytes = context.copiesSeal
      ? results.reduce((sum, { size }) => sum + size, 0)
      : session.resultBytes
    const entry = {
      sessionId,
      session: { ...session, resultBytes },
      results,
      gatheredBytes,
      place: undefined,
      hasGathered
    }
    this.cache.set(sessionId, entry)
    return entry
  }
}

/**
 * Writes the record that holds a session's small results. A busy session replaces this record many times in
 * one commit, so `putLate` is used to encode only the last version.
 */
function putGathered(
  transaction: StateTransaction,
  context: StoredResults.Context,
  { gatheredBytes, results }: CachedSession,
  { key, place }: { readonly key: Uint8Array; readonly place: SessionRecord.Place }
): void {
  const length = StoredResults.encodedBytes(context.sidecar, place.index, gatheredBytes)
  const capturedContext = StoredResults.kept(context)
  const capturedResults = results.slice()
  transaction.putLate("sessions", key, length, () => {
    const result = SessionRecord.encodeGathered(capturedResults.filter(isGathered))
    return StoredResults.encode(capturedContext, key, { ...place, result })
  })
}

function gatheredOf(
  reader: StateReader,
  context: StoredResults.Context,
  sessionId: SessionId
): ReadonlyArray<SessionRecord.GatheredResult> {
  const key = SessionRecord.gatheredKey(sessionId)
  const value = reader.get("sessions", key)
  if (value === undefined) return []
  const { groupId } = context
  const stored = Result.getOrThrow(SessionRecord.decodeResult(groupId, { key, value }))
  const bytes = StoredResults.resultOf(stored, context, { sessionId, sequence: 0 })
  const results = SessionRecord.decodeGathered(bytes)
  if (Result.isSuccess(results)) return results.success
  throw new ValueCorrupted({ groupId, revision: 0, reason: "badHeader" })
}

/** Drops the oldest results until the session is within its limits. The newest result always stays. */
function forgetOldest(transaction: StateTransaction, cached: CachedSession): void {
  const { sessionResultBytesMax, sessionResultsMax } = Limits
  const { results } = cached
  invariant(results.length === cached.session.resultCount, "a session counts the results it has")
  while (
    results.length > 1 &&
    (results.length > sessionResultsMax || cached.session.resultBytes > sessionResultBytesMax)
  ) {
    dropOldest(transaction, cached)
  }
}

/** Drops one result, and raises the floor so that a retry of its write is refused. */
function dropOldest(transaction: StateTransaction, cached: CachedSession): void {
  const { results, session, sessionId } = cached
  const { latin1, sequence, size } = results.shift()!
  if (latin1 === undefined) {
    transaction.remove("sessions", SessionRecord.resultKey({ sessionId, sequence }))
  } else cached.gatheredBytes -= size
  cached.session = {
    lastIndex: session.lastIndex,
    floor: sequence,
    resultCount: results.length,
    resultBytes: session.resultBytes - size
  }
}

/**
 * Returns the array index of the result with this sequence number, or the index at which to insert such a
 * result. Searches from the end, because most writes are new.
 */
function positionOf(results: ReadonlyArray<CachedResult>, sequence: number): number {
  let at = results.length
  while (at > 0 && results[at - 1]!.sequence >= sequence) at -= 1
  return at
}

const isGathered = (entry: CachedResult): entry is CachedResult & SessionRecord.GatheredResult =>
  entry.latin1 !== undefined
