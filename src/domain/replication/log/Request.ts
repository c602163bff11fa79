/**
 * One client request to the state machine, as it is encoded in a payload (SPEC §7).
 *
 * The content is opaque here, because embedders can provide their own state machine. A request with a
 * session and a sequence is applied once, however often it is proposed.
 *
 * Shape (numbers in parentheses are sizes in bytes):
 * - without a session: `0x00 ‖ content`
 * - with a session: `0x01 ‖ sessionId(16) ‖ sequence(8) ‖ content`
 *
 * Proof: `Payload.test.ts`.
 */
import * as Schema from "effect/Schema"
import type { ByteReader } from "../../base/bytes/ByteReader.ts"
import type { ByteWriter } from "../../base/bytes/ByteWriter.ts"

/** The id of a client session: 128 random bits, as 32 lower-case hex digits. */
export const SessionId = Schema.String.check(Schema.isPattern(/^[0-9a-f]{32}$/)).pipe(
  Schema.brand("SessionId")
)
export type SessionId = typeof SessionId.Type

/** Identifies a write within a session, so that the write is applied once however often you send it. */
export interface SessionSequence {
  /** The id that you passed to `openSession`. */
  readonly sessionId: SessionId
  /**
   * The number of the write within its session. Start at 1, and add 1 for each new write. Use the same number
   * to retry a write. The maximum is 2^53 − 1.
   */
  readonly sequence: number
}

export interface Request {
  readonly session: SessionSequence | undefined
  /** The bytes that the state machine decodes. */
  readonly content: Uint8Array
}

/** Returns whether {@link write} can encode this sequence number. Use it to validate external input. */
export const isSequence = (sequence: number): boolean =>
  Number.isSafeInteger(sequence) && sequence >= 1

/** The size of the smallest request: a flag and no content. */
export const bytesMin = 1

/** Returns the encoded size of a request, without the length prefix that it has in a batch. */
export const bytesOf = ({ session, content }: Request): number =>
  (session === undefined ? 1 : 25) + content.length

/** Encodes the request into `writer`. Call {@link bytesOf} to get the encoded size. */
export function write(writer: ByteWriter, { session, content }: Request): void {
  if (session === undefined) writer.u8(0)
  else writer.u8(1).hex128(session.sessionId).u64(session.sequence)
  writer.bytes(content)
}

/** Reads one request of exactly `size` bytes. Its `content` shares memory with the reader's buffer. */
export function read(reader: ByteReader, size: number): Request {
  const flag = reader.choice(0, 1, "unknownFlag")
  const headerBytes = flag === 1 ? 25 : 1
  if (size < headerBytes) reader.refuse("truncated")
  const session = flag === 1 ? readSession(reader) : undefined
  return { session, content: reader.bytes(size - headerBytes) }
}

function readSession(reader: ByteReader): SessionSequence {
  const sessionId = reader.hex128() as SessionId
  const sequence = reader.u64()
  return { sessionId, sequence }
}
