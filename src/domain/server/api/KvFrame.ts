/**
 * Encodes many small calls as one message, called a frame. A client sends the writes of one event-loop turn
 * as one frame, and the gets as another. The answers also come back in frames (SPEC §9).
 *
 * The client encodes each write in the format of the Raft log, so the node does not have to encode it again.
 * Likewise, each result is sent exactly as the state machine returned it. A frame always fits in an RPC
 * message, and each answer is always matched to the right call. Proof: `KvFrame.test.ts`, and the fuzz test
 * of every decoder.
 *
 * In the layouts below, the numbers in parentheses are sizes in bytes. Every frame starts with `version(1)`,
 * and the version is 1. The rest depends on the kind of frame:
 * - writes: `count(2)`, then `length(4) ‖ request` for each write. The request is encoded as in a payload
 *   (`log/Request`), and is a put, a delete or a transaction that writes. One byte follows the request
 *   for each of its puts with an expiry: 0 if the put holds a deadline, and 1 if it holds a time to live.
 * - gets: `count(2)`, then `keyLength(2) ‖ key` for each get.
 * - answers: `count(2)`, then `kind(1) ‖ length(4) ‖ body` for each call. Kind 0 is a result, and kind 1 is a
 *   failure as JSON. Kind 2 marks a get that was skipped because the response was full.
 *
 * With `withExpiry`, a value that was found follows its lifetime: `0 ‖ 0`, `0 ‖ 1 ‖ leaseId(16)` or
 * `0 ‖ 2 ‖ expiresAt(8)`. So may the result of a failed transaction that holds one value and nothing else.
 * No result of the state machine starts with 0.
 */
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import { ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { LeaseId } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import * as Limits from "../../Limits.ts"
import { AccessDenied } from "../../membership/grants/Errors.ts"
import * as Request from "../../replication/log/Request.ts"
import * as Expiry from "../../store/expiry/Expiry.ts"
import * as Command from "../../store/kv/Command.ts"
import { ValueCorrupted } from "../../store/kv/Errors.ts"
import * as KvResult from "../../store/kv/Result.ts"
import * as Txn from "../../store/kv/Txn.ts"
import type { Lifetime } from "../../store/kv/Value.ts"
import { LeaseTimeOutOfRange } from "../../store/lease/Errors.ts"
import type { StoredValue } from "../../store/machine/ValueStore.ts"
import {
  SequenceForgotten,
  SequenceOutOfRange,
  SessionUnknown
} from "../../store/session/Errors.ts"
import { UpgradeUnfinished } from "../../store/watch/Errors.ts"
import { RequestDied } from "./Errors.ts"
import { proposeFailures } from "./ProposeFailures.ts"

/** One write. `content` is the encoded write that goes into the log. `command` is the decoded form. */
export interface Write extends Request.Request {
  /** The write to apply. */
  readonly command: Command.Put | Command.Delete | Txn.Txn
}

/** Encodes a write. A time to live takes the place of the deadline, until the leader admits the write. */
export const contentOf = (command: Write["command"]): Uint8Array =>
  Command.encode(command._tag === "Txn" ? Expiry.resolve(command, 0) : command)

/**
 * The failures of one call in a frame. Size errors cannot occur here, because the sender checks sizes and the
 * decoder rejects a frame with an oversized call.
 */
export const CallFailure = Schema.Union([
  ...proposeFailures,
  SessionUnknown,
  SequenceForgotten,
  SequenceOutOfRange,
  ValueCorrupted,
  AccessDenied,
  RequestDied,
  // Only a write with an expiry gets these.
  LeaseTimeOutOfRange,
  UpgradeUnfinished
])
export type CallFailure = typeof CallFailure.Type

/**
 * The answer to one call: a result or a failure. The answer is `undefined` if the node skipped a read. The
 * client must send that read again.
 */
export type Answer = Uint8Array | CallFailure | undefined

/** The maximum number of calls in one frame. */
export const countMax = 1_024
/** The maximum size of the requests or keys in one frame. The largest request always fits on its own. */
export const contentBytesMax = Limits.requestBytesMax
/** The maximum total size of the results in the response to one frame. */
export const resultBytesMax = Limits.answerBytesMax

const headerBytes = 3
/** The first byte of each kind of result. The values must match those in `kv/Result`. */
const resultTags = {
  written: 1,
  deleted: 2,
  found: 3,
  txnDone: 6,
  txnReadTooLarge: 7,
  leaseUnknown: 8,
  leaseFull: 9
} as const
const kinds = { result: 0, failure: 1, later: 2 } as const
const lifetimeKinds = { none: 0, lease: 1, deadline: 2 } as const

/** Returns true if the command is a write with a small result. */
export const isSmall = (command: Write["command"]): boolean =>
  command._tag !== "Txn" || (Txn.answerBytesMax(command) === 0 && !Txn.isReadOnly(command))

/** The maximum size of the values in a write's result. A frame's writes share `resultBytesMax`. */
export const answerBytesOf = (command: Write["command"]): number =>
  command._tag === "Txn" ? Txn.answerBytesMax(command) : 0

/** The maximum size of a transaction's result without its values: 11 bytes, plus up to 21 per operation. */
const txnDoneBytes = 11 + 21 * Limits.transactionOperationsMax

/**
 * Returns true if this kind of write can produce `result`.
 *
 * A write can reuse the sequence number of an earlier request of another kind. The write then gets the stored
 * result of that request, which may be large. Without this check, a frame of such writes could fetch the
 * large result many times in one response.
 */
export function isAnswerTo(command: Write["command"], result: Uint8Array): boolean {
  const { _tag } = command
  const isOfLease = result[0] === resultTags.leaseUnknown || result[0] === resultTags.leaseFull
  if (isOfLease) return _tag !== "Delete"
  if (_tag === "Put") return result[0] === resultTags.written
  if (_tag === "Delete") return result[0] === resultTags.deleted
  const isDone =
    result[0] === resultTags.txnDone && result.length <= txnDoneBytes + answerBytesOf(command)
  return isDone || result[0] === resultTags.txnReadTooLarge
}

/** Returns true if the caller of a write receives this result as an error. */
export const isRefusal = (result: Uint8Array): boolean =>
  result[0] === resultTags.leaseUnknown ||
  result[0] === resultTags.leaseFull ||
  result[0] === resultTags.txnReadTooLarge

export function encodeWrites(writes: ReadonlyArray<Write>): Buffer {
  let size = headerBytes
  for (const write of writes)
    size += 4 + Request.bytesOf(write) + Expiry.listIn(write.command).length
  const writer = startFrame(size, writes.length)
  for (const write of writes) {
    writer.u32(Request.bytesOf(write))
    Request.write(writer, write)
    for (const expiry of Expiry.listIn(write.command)) writer.u8("ttlMillis" in expiry ? 1 : 0)
  }
  return writer.done()
}

/** Decodes a frame of writes. The returned contents, keys and values are views of `bytes`. */
export function decodeWrites(bytes: Uint8Array): Decoded<ReadonlyArray<Write>> {
  const reader = new ByteReader("frame of writes", bytes)
  const count = readCount(reader, 4 + Request.bytesMin)
  const writes: Array<Write> = []
  let contentBytes = 0
  let answerBytes = 0
  for (let read = 0; read < count && !reader.isRefused; read++) {
    const request = Request.read(reader, reader.within("u32", Request.bytesMin, reader.remaining))
    if (reader.isRefused) break
    const decoded = Command.decode(request.content)
    if (Result.isFailure(decoded)) return Result.fail(decoded.failure)
    const command = decoded.success
    if (command._tag === "Get" || command._tag === "Range") return reader.refused("outOfRange")
    answerBytes += answerBytesOf(command)
    const isWrite =
      (command._tag !== "Txn" || !Txn.isReadOnly(command)) && answerBytes <= resultBytesMax
    const { session } = request
    const isOnce = session === undefined || Request.isSequence(session.sequence)
    contentBytes += request.content.length
    if (!isWrite || !isOnce || contentBytes > contentBytesMax) return reader.refused("outOfRange")
    writes.push({
      ...request,
      command: command._tag === "Txn" ? readExpiries(reader, command) : command
    })
  }
  return reader.end(writes)
}

const readExpiries = (reader: ByteReader, txn: Txn.Txn): Txn.Txn =>
  Expiry.replace(txn, (put) =>
    reader.choice(0, 1, "unknownFlag") === 1 ? { ttlMillis: Txn.deadlineOf(put) } : put.expiry
  )

/** Adds the key's lifetime to a result that holds the key's value. */
export function withLifetime(result: Uint8Array, lifetime: Lifetime): Uint8Array {
  if (result[0] !== resultTags.found && result[0] !== resultTags.txnDone) return result
  const writer = ByteWriter.allocate(lifetimeBytesOf(lifetime) + result.length)
  return writeLifetime(writer, lifetime).bytes(result).done()
}

type AnyLifetime = Lifetime | Pick<StoredValue, "expiresAt" | "lease">

export const lifetimeBytesOf = ({ expiresAt, lease }: AnyLifetime): number =>
  expiresAt !== undefined ? 10 : lease ? 18 : 2

export function writeLifetime(writer: ByteWriter, { expiresAt, lease }: AnyLifetime): ByteWriter {
  writer.u8(0)
  if (expiresAt !== undefined) return writer.u8(lifetimeKinds.deadline).u64(expiresAt)
  return lease ? writer.u8(lifetimeKinds.lease).hex128(lease) : writer.u8(lifetimeKinds.none)
}

/** Decodes the result of a get, with or without a lifetime. The value is a view of `bytes`. */
export function decodeFound(bytes: Uint8Array): Decoded<StoredValue | undefined> {
  const reader = new ByteReader("result of a get", bytes)
  const lifetime = bytes[0] === 0 ? readLifetime(reader) : undefined
  if (reader.isRefused) return reader.end(undefined)
  return Result.flatMap(KvResult.decode(reader.rest()), (result) => {
    if (result._tag === "Found") return Result.succeed(Object.assign(result.found, lifetime))
    return result._tag === "NotFound" && lifetime === undefined
      ? Result.succeed(undefined)
      : reader.refused("unknownTag")
  })
}

/** Returns the value in the result of a failed transaction, if the result holds nothing else. */
export function conflictIn(result: KvResult.KvResult | undefined): StoredValue | undefined {
  if (result?._tag !== "TxnDone" || result.succeeded || result.results.length !== 1)
    return undefined
  const [only] = result.results
  return only!._tag === "Found" ? only!.found : undefined
}

/** Decodes the result of a write. Its lifetime, if it has one, is kept only with `withExpiry`. */
export function decodeResult(bytes: Uint8Array, withExpiry = false): Decoded<KvResult.KvResult> {
  if (bytes[0] !== 0) return KvResult.decode(bytes)
  const reader = new ByteReader("result of a write", bytes)
  const lifetime = readLifetime(reader)
  if (reader.isRefused) return reader.end({ _tag: "NotFound" })
  return Result.flatMap(KvResult.decode(reader.rest()), (result) => {
    const found = conflictIn(result)
    if (found === undefined) return reader.refused("unknownTag")
    if (withExpiry) Object.assign(found, lifetime)
    return Result.succeed(result)
  })
}

export function readLifetime(reader: ByteReader): Pick<StoredValue, "expiresAt" | "lease"> {
  reader.choice(0, 0, "unknownTag")
  const kind = reader.choice(lifetimeKinds.none, lifetimeKinds.deadline, "unknownTag")
  if (kind === lifetimeKinds.deadline)
    return { lease: null, expiresAt: reader.within("u64", 0, Limits.deadlineMax) }
  return { lease: kind === lifetimeKinds.lease ? (reader.hex128() as LeaseId) : null }
}

export function encodeKeys(keys: ReadonlyArray<Uint8Array>): Buffer {
  let size = headerBytes
  for (const key of keys) size += 2 + key.length
  const writer = startFrame(size, keys.length)
  for (const key of keys) writer.u16(key.length).bytes(key)
  return writer.done()
}

/** Decodes a frame of gets. The returned keys are views of `bytes`. */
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
  /** Many calls often share one failure, so each failure is encoded once. */
  const failures = new Map<CallFailure, Buffer>()
  const bodies = answers.map((answer) => {
    if (answer === undefined || answer instanceof Uint8Array) return answer
    const body = failures.get(answer) ?? encodeFailure(answer)
    failures.set(answer, body)
    return body
  })
  let size = headerBytes
  for (const body of bodies) size += 5 + (body?.length ?? 0)
  const writer = startFrame(size, answers.length)
  for (const [at, body] of bodies.entries()) {
    if (body === undefined) writer.u8(kinds.later).u32(0)
    else {
      const kind = answers[at] instanceof Uint8Array ? kinds.result : kinds.failure
      writer.u8(kind).u32(body.length).bytes(body)
    }
  }
  return writer.done()
}

/** Decodes a frame of answers. The returned results are views of `bytes`. */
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

function startFrame(size: number, count: number): ByteWriter {
  invariant(count <= countMax, "a frame has at most countMax calls")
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

/**
 * Decodes a failure. A failure that this release does not know becomes `RequestDied`, which means that the
 * outcome is unknown.
 */
function decodeFailure(body: Buffer): CallFailure {
  const failure = Result.flatMap(parseJson(body), decodeJson)
  if (Result.isSuccess(failure)) return failure.success
  return new RequestDied({
    endpoint: "",
    cause: "the node returned an error that this release does not know"
  })
}

const parseJson = (body: Buffer): Result.Result<unknown, unknown> =>
  Result.try((): unknown => JSON.parse(body.toString()))
