/**
 * The small calls of one turn of a client as one message: writes, or gets, and what each was answered
 * (SPEC §9).
 *
 * A write travels as the bytes that are proposed, and is answered with those of the state machine, so that
 * nobody on the way encodes it again. What must never happen: more in a frame than an RPC message takes; an
 * answer given to another call than its own. Proof: `KvFrame.test.ts`, and the fuzz test of every decoder.
 *
 * Shapes, each behind `version(1)` = 1:
 * - writes: `count(2)`, then `length(4) ‖ request` each, a request as in a payload (`log/Request`): a put, a
 *   delete or a transaction without gets
 * - gets: `count(2)`, then `keyLength(2) ‖ key` each
 * - answers: `count(2)`, then `kind(1) ‖ length(4) ‖ body` each: 0 the result, 1 the failure as JSON, 2 not
 *   read yet, because the answers before it fill the message
 */
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import { ByteReader, type Decoded } from "../bytes/ByteReader.ts"
import { ByteWriter } from "../bytes/ByteWriter.ts"
import { AccessDenied } from "../grants/Errors.ts"
import { invariant } from "../Invariant.ts"
import * as Command from "../kv/Command.ts"
import { ValueCorrupted } from "../kv/Errors.ts"
import * as Txn from "../kv/Txn.ts"
import * as Limits from "../Limits.ts"
import * as Request from "../log/Request.ts"
import { SequenceForgotten, SequenceOutOfRange, SessionUnknown } from "../session/Errors.ts"
import { RequestDied } from "./Errors.ts"
import { proposeFailures } from "./ProposeFailures.ts"

/** One write, as it was asked for and as it is proposed: both say the same. */
export interface Write extends Request.Request {
  readonly command: Command.Put | Command.Delete | Txn.Txn
}

/** Beside refusals for what is beyond the limits: who sends has looked, and such bytes are no frame. */
export const CallFailure = Schema.Union([
  ...proposeFailures,
  SessionUnknown,
  SequenceForgotten,
  SequenceOutOfRange,
  ValueCorrupted,
  AccessDenied,
  RequestDied
])
export type CallFailure = typeof CallFailure.Type

/** The result of the state machine, or why there is none. `undefined`: not read yet, to be asked again. */
export type Answer = Uint8Array | CallFailure | undefined

/** Calls in one frame. */
export const countMax = 1_024
/** Bytes of the requests or keys in one frame; one that is alone may always be the largest. */
export const contentBytesMax = Limits.requestBytesMax
/** Bytes of the results in one answer to gets. */
export const resultBytesMax = Limits.answerBytesMax

const headerBytes = 3
/** Of `kv/Result`. */
const resultTags = {
  ...{ written: 1, deleted: 2, txnDone: 6, txnReadTooLarge: 7 },
  ...{ leaseUnknown: 8, leaseFull: 9 }
} as const
const kinds = { result: 0, failure: 1, later: 2 } as const

/** What a frame may hold: it answers a few bytes, and is no read. */
export const isSmall = (command: Write["command"]): boolean =>
  command._tag !== "Txn" || (Txn.answerBytesMax(command) === 0 && !Txn.isReadOnly(command))

/** Bytes of a transaction that is done, and of the result of a put or a deletion in it with its length. */
const txnDoneBytes = 11 + 14 * Limits.transactionOperationsMax

/**
 * Is this what that write answers? The result of a sequence is that of its first write: whoever gives one
 * sequence to two writes could fill messages with large results of another.
 */
export function isAnswerTo({ _tag }: Write["command"], result: Uint8Array): boolean {
  const isOfLease = result[0] === resultTags.leaseUnknown || result[0] === resultTags.leaseFull
  if (isOfLease) return _tag !== "Delete"
  if (_tag === "Put") return result[0] === resultTags.written
  if (_tag === "Delete") return result[0] === resultTags.deleted
  const isDone = result[0] === resultTags.txnDone && result.length <= txnDoneBytes
  return isDone || result[0] === resultTags.txnReadTooLarge
}

export function encodeWrites(writes: ReadonlyArray<Write>): Buffer {
  let size = headerBytes
  for (const write of writes) size += 4 + Request.bytesOf(write)
  const writer = begun(size, writes.length)
  for (const write of writes) {
    writer.u32(Request.bytesOf(write))
    Request.write(writer, write)
  }
  return writer.done()
}

/** Contents, keys and values are views of `bytes`. */
export function decodeWrites(bytes: Uint8Array): Decoded<ReadonlyArray<Write>> {
  const reader = new ByteReader("frame of writes", bytes)
  const count = readCount(reader, 4 + Request.bytesMin)
  const writes: Array<Write> = []
  let contentBytes = 0
  for (let read = 0; read < count && !reader.isRefused; read++) {
    const request = Request.read(reader, reader.within("u32", Request.bytesMin, reader.remaining))
    if (reader.isRefused) break
    const decoded = Command.decode(request.content)
    if (Result.isFailure(decoded)) return Result.fail(decoded.failure)
    const command = decoded.success
    const isWrite = command._tag !== "Get" && command._tag !== "Range" && isSmall(command)
    const { session } = request
    const isOnce = session === undefined || Request.isSequence(session.sequence)
    contentBytes += request.content.length
    if (!isWrite || !isOnce || contentBytes > contentBytesMax) return reader.refused("outOfRange")
    writes.push({ ...request, command })
  }
  return reader.end(writes)
}

export function encodeKeys(keys: ReadonlyArray<Uint8Array>): Buffer {
  let size = headerBytes
  for (const key of keys) size += 2 + key.length
  const writer = begun(size, keys.length)
  for (const key of keys) writer.u16(key.length).bytes(key)
  return writer.done()
}

/** Keys are views of `bytes`. */
export function decodeKeys(bytes: Uint8Array): Decoded<ReadonlyArray<Uint8Array>> {
  const reader = new ByteReader("frame of keys", bytes)
  const count = readCount(reader, 3)
  const keys: Array<Uint8Array> = []
  for (let read = 0; read < count && !reader.isRefused; read++) {
    keys.push(reader.block("u16", 1, Limits.keyBytesMax))
  }
  return reader.end(keys)
}

export function encodeAnswers(answers: ReadonlyArray<Answer>): Buffer {
  /** One refusal is often that of many. */
  const failures = new Map<CallFailure, Buffer>()
  const bodies = answers.map((answer) => {
    if (answer === undefined || answer instanceof Uint8Array) return answer
    const known = failures.get(answer) ?? encodeFailure(answer)
    failures.set(answer, known)
    return known
  })
  let size = headerBytes
  for (const body of bodies) size += 5 + (body?.length ?? 0)
  const writer = begun(size, answers.length)
  for (const [at, body] of bodies.entries()) {
    if (body === undefined) writer.u8(kinds.later).u32(0)
    else {
      const kind = answers[at] instanceof Uint8Array ? kinds.result : kinds.failure
      writer.u8(kind).u32(body.length).bytes(body)
    }
  }
  return writer.done()
}

/** Results are views of `bytes`. */
export function decodeAnswers(bytes: Uint8Array): Decoded<ReadonlyArray<Answer>> {
  const reader = new ByteReader("frame of answers", bytes)
  const count = readCount(reader, 5)
  const answers: Array<Answer> = []
  for (let read = 0; read < count && !reader.isRefused; read++) {
    const kind = reader.choice(kinds.result, kinds.later, "unknownTag")
    const body = reader.block("u32", 0, kind === kinds.later ? 0 : reader.remaining)
    if (kind === kinds.later) answers.push(undefined)
    else answers.push(kind === kinds.result ? body : decodeFailure(body))
  }
  return reader.end(answers)
}

function begun(size: number, count: number): ByteWriter {
  invariant(count <= countMax, "a frame has no more calls than it may have")
  return ByteWriter.allocate(size).u8(1).u16(count)
}

function readCount(reader: ByteReader, callBytesMin: number): number {
  reader.version(1)
  const count = reader.count("u16", callBytesMin)
  return count > countMax ? reader.refuse("outOfRange") : count
}

const failureCodec = Schema.toCodecJson(CallFailure)
const encodeJson = Schema.encodeSync(failureCodec)
const decodeJson = Schema.decodeUnknownResult(failureCodec)

const encodeFailure = (failure: CallFailure): Buffer =>
  Buffer.from(JSON.stringify(encodeJson(failure)))

/** One that only a later release knows leaves open what became of the call. */
function decodeFailure(body: Buffer): CallFailure {
  const failure = Result.flatMap(parsed(body), decodeJson)
  if (Result.isSuccess(failure)) return failure.success
  return new RequestDied({ endpoint: "", cause: "it answers what this release does not know" })
}

const parsed = (body: Buffer): Result.Result<unknown, unknown> =>
  Result.try((): unknown => JSON.parse(body.toString()))
