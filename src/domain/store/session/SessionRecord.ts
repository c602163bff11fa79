/**
 * The records of the table `sessions` (SPEC §7, §8): the number of sessions, the state of each session, and
 * the results of each session's latest writes. A session's small results can be *gathered* in one record. Any
 * other result has its own record.
 *
 * Each record's checksum also covers the key under which the record is stored.
 * Proof: `SessionRecord.test.ts`.
 *
 * Each record consists of a body and a checksum. In the layouts below, the numbers in parentheses are sizes
 * in bytes, and `version` is the byte 0x01.
 * - The record that counts the sessions has the key `0x00` and the body `version ‖ count(4)`.
 * - A session has the key `0x01 ‖ sessionId(16)` and the body
 *   `version ‖ lastIndex(8) ‖ floor(8) ‖ resultCount(4) ‖ resultBytes(4)`.
 * - A single result has the key `0x02 ‖ sessionId(16) ‖ sequence(8)` and the body
 *   `version ‖ flags(1) ‖ index(8) ‖ position(4) ‖ bytes`. `flags` is 0 for plaintext, and 1 if `bytes` is
 *   sealed.
 * - A session's gathered results have the key `0x03 ‖ sessionId(16)`, and the same body as a single result.
 *   `index` and `position` are those of the session's latest write. `bytes` holds
 *   `sequence(8) ‖ length(1) ‖ result` for each result, by ascending sequence, and is sealed as a whole.
 */
import * as Result from "effect/Result"
import { asBuffer, ByteReader, type Decoded as DecodedBytes } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import { RecordCorrupted } from "../../base/bytes/Errors.ts"
import * as Record from "../../base/bytes/Record.ts"
import type { GroupId, LogIndex } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import type { SessionId, SessionSequence } from "../../replication/log/Request.ts"
import type { Row } from "../../storage/StateTransaction.ts"

/** The state of a session, apart from its results. */
export interface Session {
  /** The index of the last entry that opened or used the session. It is used to detect idle sessions. */
  readonly lastIndex: LogIndex
  /**
   * The highest sequence number whose result was dropped. Writes up to this number are refused, because the
   * session can no longer tell whether they are retries.
   */
  readonly floor: number
  /**
   * The number of stored results. `resultBytes` is their total size. Every stored result has a sequence
   * number above `floor`.
   */
  readonly resultCount: number
  readonly resultBytes: number
}

/** Where in the log a write was applied. The place is unique, because committed entries never change. */
export interface Place {
  readonly index: LogIndex
  /** The 0-based number of the request in its entry. */
  readonly position: number
}

/** The result of one write, stored so that a retry gets the same answer. */
export interface StoredResult extends Place {
  readonly isSealed: boolean
  /** The result in plaintext, or in encrypted form if `isSealed` is true. */
  readonly bytes: Uint8Array
}

type Decoded<A> = Result.Result<A, RecordCorrupted>

const version = 0x01
const prefixes = { count: 0x00, session: 0x01, result: 0x02, gathered: 0x03 } as const
const resultHeaderBytes = 14
const sessionBytes = 25

export const countKey: Uint8Array = Buffer.from([prefixes.count])

export const sessionKey = (sessionId: SessionId): Buffer =>
  ByteWriter.allocate(17).u8(prefixes.session).hex128(sessionId).done()

export const resultKey = ({ sequence, sessionId }: SessionSequence): Buffer =>
  ByteWriter.allocate(25).u8(prefixes.result).hex128(sessionId).u64(sequence).done()

export const gatheredKey = (sessionId: SessionId): Buffer =>
  ByteWriter.allocate(17).u8(prefixes.gathered).hex128(sessionId).done()

/** Whether this table key belongs to a row of results: one result, or all small results of a session. */
export const isResult = (key: Uint8Array): boolean => key[0]! >= prefixes.result
/** The lower bound of the keys of the sessions. */
export const sessionsFrom: Uint8Array = Buffer.from([prefixes.session])
/** The lower bound of all result keys in the table. */
export const resultsFrom: Uint8Array = Buffer.from([prefixes.result])

/**
 * Extracts the session id and the sequence number from the table key of a result. The sequence number is 0
 * for the shared record that holds a session's small results.
 */
export function writeOf(key: Uint8Array): SessionSequence {
  const sessionId = asBuffer(key).toString("hex", 1, 17) as SessionId
  return { sessionId, sequence: sequenceOf(key) }
}

/** Returns the sequence number in the table key of a result. */
export function sequenceOf(key: Uint8Array): number {
  if (key[0] === prefixes.gathered) return 0
  invariant(key.length === 25 && isResult(key), "this is the key of a result")
  const bytes = asBuffer(key)
  return bytes.readUInt32BE(17) * 2 ** 32 + bytes.readUInt32BE(21)
}

export const encodeCount = (groupId: GroupId, count: number): Buffer =>
  Record.encode(identityOf(groupId, countKey), ByteWriter.allocate(5).u8(version).u32(count).done())

export const decodeCount = (groupId: GroupId, record: Uint8Array): Decoded<number> =>
  Record.decodeAs(identityOf(groupId, countKey), record, (reader) => {
    reader.version(version)
    return reader.u32()
  })

export function encodeSession(groupId: GroupId, key: Uint8Array, session: Session): Buffer {
  const { floor, lastIndex, resultBytes, resultCount } = session
  const body = ByteWriter.allocate(sessionBytes).u8(version).u64(lastIndex).u64(floor)
  return Record.encode(identityOf(groupId, key), body.u32(resultCount).u32(resultBytes).done())
}

/** The size of the record that `encodeSession` returns. */
export const sessionRecordBytes = sessionBytes + Record.checksumBytes

export const decodeSession = (groupId: GroupId, { key, value }: Row): Decoded<Session> =>
  Record.decodeAs(identityOf(groupId, key), value, (reader) => {
    reader.version(version)
    const lastIndex = reader.u64() as LogIndex
    const floor = reader.u64()
    const resultCount = reader.u32()
    return { lastIndex, floor, resultCount, resultBytes: reader.u32() }
  })

export function encodeResult(groupId: GroupId, key: Uint8Array, result: StoredResult): Buffer {
  const { bytes, index, isSealed, position } = result
  const body = ByteWriter.allocate(resultHeaderBytes + bytes.length).u8(version)
  const header = body
    .u8(isSealed ? 1 : 0)
    .u64(index)
    .u32(position)
  return Record.encode(identityOf(groupId, key), header.bytes(bytes).done())
}

/** The number of bytes that `encodeResult` adds to a result. */
export const resultOverheadBytes = resultHeaderBytes + Record.checksumBytes

/** Decodes a result record. The returned `bytes` are a view of the row's value, not a copy. */
export const decodeResult = (groupId: GroupId, { key, value }: Row): Decoded<StoredResult> =>
  Record.decodeAs(identityOf(groupId, key), value, (reader) => {
    reader.version(version)
    const isSealed = reader.choice(0, 1, "unknownFlag") === 1
    const index = reader.u64() as LogIndex
    const position = reader.u32()
    return { isSealed, index, position, bytes: reader.rest() }
  })

/**
 * A small result that shares one record with the session's other small results. Its bytes are held in a
 * string, because a small `Buffer` is a view that keeps a much larger block of memory alive.
 */
export interface GatheredResult {
  readonly sequence: number
  readonly latin1: string
}

/** Returns the space that a result of this length takes in the shared record of small results. */
export const gatheredBytes = (length: number): number => 9 + length

export function encodeGathered(results: ReadonlyArray<GatheredResult>): Buffer {
  const size = results.reduce((sum, { latin1 }) => sum + gatheredBytes(latin1.length), 0)
  const writer = ByteWriter.allocate(size)
  for (const { latin1, sequence } of results) {
    writer.u64(sequence).u8(latin1.length).ascii(latin1)
  }
  return writer.done()
}

export function decodeGathered(bytes: Uint8Array): DecodedBytes<ReadonlyArray<GatheredResult>> {
  const reader = new ByteReader("stored results of a session", bytes)
  const results: Array<GatheredResult> = []
  while (reader.remaining > 0 && !reader.isRefused) {
    const sequence = reader.u64()
    if (sequence <= (results.at(-1)?.sequence ?? 0)) reader.refuse("outOfRange")
    results.push({ sequence, latin1: reader.block("u8", 0, 0xff).toString("latin1") })
  }
  return reader.end(results)
}

/** Verifies the checksum of any record of the table. */
export const isSound = (groupId: GroupId, { key, value }: Row): boolean =>
  Result.isSuccess(Record.decode(identityOf(groupId, key), value))

/** The error for a record that is absent, although another record shows that it must exist. */
export const missing = (groupId: GroupId): RecordCorrupted =>
  new RecordCorrupted({ record: "sessions", groupId, reason: "missing" })

const identityOf = (groupId: GroupId, key: Uint8Array): Record.Identity => ({
  label: `sessions/${asBuffer(key).toString("hex")}`,
  groupId
})
