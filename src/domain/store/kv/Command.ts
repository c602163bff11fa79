/**
 * The requests of the KV state machine, and their encoding (SPEC §7).
 *
 * Size limits are checked twice: by {@link refusalOf} before a request is sent or proposed, and by
 * {@link decode} when it is applied. If the second check fails, the node halts. Therefore any code that
 * accepts a request from outside must call {@link refusalOf}. Proof: `Command.test.ts`.
 *
 * In the shapes below, numbers in parentheses are sizes in bytes. A request starts with `tag(1)`, and the
 * rest depends on that tag:
 * - 1, put: `keyLength(2) ‖ key ‖ value`
 * - 2, delete: `key`
 * - 3, get: `key`
 * - 4, range: `span ‖ limit(4) ‖ continuation`. The continuation is empty if there is none.
 * - 5, txn: three lists, which hold the compares, the then-operations and the else-operations. Each list is
 *   `count(1)` followed by that many items.
 * - 6, put with a lease: `leaseId(16) ‖ keyLength(2) ‖ key ‖ value`
 *
 * A span has one of two forms:
 * - an interval: `0x00 ‖ fromLength(2) ‖ from ‖ untilLength(2) ‖ until`. An empty `until` means no upper
 *   bound.
 * - a prefix: `0x01 ‖ prefixLength(2) ‖ prefix`
 *
 * A compare is `keyLength(2) ‖ key`, followed by `0x01 ‖ exists(1)`, `0x02 ‖ operator(1) ‖ revision(8)` or
 * `0x03 ‖ operator(1) ‖ length(4) ‖ value`. The operator is 1 for equal, 2 for not equal, 3 for less and 4
 * for greater.
 *
 * An operation in a txn is `tag(1) ‖ keyLength(2) ‖ key`. Its tag is 1 for put, 2 for delete, 3 for get and 4
 * for a put with a lease. A put ends with `length(4) ‖ value`. A put with a lease also has `leaseId(16)`
 * between `tag` and `keyLength`. A put with a deadline (tag 5, level 12) has `expiresAt(8)` there.
 *
 * A tag that this release does not know is refused as `unknownTag`.
 */
import { ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { LeaseId } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import * as Errors from "./Errors.ts"
import * as Span from "./Span.ts"
import * as Txn from "./Txn.ts"

/** Sets a key. */
export interface Put {
  readonly _tag: "Put"
  /** 1..1024 bytes, like every key. */
  readonly key: Uint8Array
  /** At most 1 MiB. */
  readonly value: Uint8Array
  /** The key is deleted when this lease ends. */
  readonly lease?: LeaseId | undefined
}

/** Removes a key. A missing key is not an error. */
export interface Delete {
  readonly _tag: "Delete"
  readonly key: Uint8Array
}

/** Reads a key. */
export interface Get {
  readonly _tag: "Get"
  readonly key: Uint8Array
}

/** Reads keys in order. */
export interface Range {
  readonly _tag: "Range"
  readonly span: Span.Span
  /** The maximum number of entries to return, 1..10,000. */
  readonly limit: number
  /** The last key of the previous page. The range continues after that key. */
  readonly continuation: Uint8Array | undefined
}

/** One request. A request that changes the store increments the revision by exactly one. */
export type Command = Put | Delete | Get | Range | Txn.Txn

const tags = { Put: 1, Delete: 2, Get: 3, Range: 4, Txn: 5, LeasedPut: 6 } as const
const none = new Uint8Array(0)

/** Encodes a command. It must be within the limits, so check external input with {@link refusalOf} first. */
export function encode(command: Command): Buffer {
  const lease = command._tag === "Put" ? command.lease : undefined
  const writer = ByteWriter.allocate(bytesOf(command))
  writer.u8(tags[lease === undefined ? command._tag : "LeasedPut"])
  if (lease !== undefined) writer.hex128(lease)
  switch (command._tag) {
    case "Put":
      return writer.u16(command.key.length).bytes(command.key).bytes(command.value).done()
    case "Delete":
    case "Get":
      return writer.bytes(command.key).done()
    case "Range":
      Span.write(writer, command.span)
      return writer
        .u32(command.limit)
        .bytes(command.continuation ?? none)
        .done()
    case "Txn":
      Txn.write(writer, command)
      return writer.done()
  }
}

/** Decodes a command. The returned keys and values share memory with `content`. */
export function decode(content: Uint8Array): Decoded<Command> {
  const reader = new ByteReader("KV request", content)
  if (content.length > Limits.requestBytesMax) reader.refuse("outOfRange")
  switch (reader.u8()) {
    case tags.Put: {
      const key = reader.block("u16", 1, Limits.keyBytesMax)
      return reader.end({ _tag: "Put", key, value: readRest(reader, 0, Limits.valueBytesMax) })
    }
    case tags.LeasedPut: {
      const lease = reader.hex128() as LeaseId
      const key = reader.block("u16", 1, Limits.keyBytesMax)
      const value = readRest(reader, 0, Limits.valueBytesMax)
      return reader.end({ _tag: "Put", key, value, lease })
    }
    case tags.Delete:
      return reader.end({ _tag: "Delete", key: readRest(reader, 1, Limits.keyBytesMax) })
    case tags.Get:
      return reader.end({ _tag: "Get", key: readRest(reader, 1, Limits.keyBytesMax) })
    case tags.Range: {
      const span = Span.read(reader)
      const limit = reader.within("u32", 1, Limits.rangeEntriesMax)
      const continuation = Span.orUndefined(readRest(reader, 0, Limits.keyBytesMax))
      return reader.end({ _tag: "Range", span, limit, continuation })
    }
    case tags.Txn:
      return reader.end(Txn.read(reader))
    default:
      return reader.refused("unknownTag")
  }
}

/** Whether the command only reads. A read-only command does not need to be written to the log. */
export function isReadOnly(command: Command): boolean {
  switch (command._tag) {
    case "Put":
    case "Delete":
      return false
    case "Get":
    case "Range":
      return true
    case "Txn":
      return Txn.isReadOnly(command)
  }
}

/**
 * Returns the first lease that the command uses, if any. A command with a lease requires a cluster at
 * `Level.watchesAndLeases` or higher, because older releases cannot decode such a command.
 */
export function leaseOf(command: Command): LeaseId | undefined {
  if (command._tag === "Put") return command.lease
  if (command._tag !== "Txn") return undefined
  for (const operation of [...command.onSuccess, ...command.onFailure]) {
    if (operation._tag === "Put" && operation.lease !== undefined) return operation.lease
  }
  return undefined
}

/** Returns the first limit that the command violates, if any. {@link decode} enforces the same limits. */
export function refusalOf(command: Command): Errors.Refusal | undefined {
  switch (command._tag) {
    case "Put":
      return putRefusalOf(command)
    case "Delete":
    case "Get":
      return Txn.keyRefusalOf(command.key)
    case "Range":
      return rangeRefusalOf(command)
    case "Txn":
      return txnRefusalOf(command)
  }
}

/**
 * Checks the key and value sizes of a put. The total size needs no check, because `Limits` asserts that the
 * largest key and value fit in a request.
 */
export const putRefusalOf = ({ key, value }: Omit<Put, "_tag">): Errors.PutRefusal | undefined =>
  Txn.keyRefusalOf(key) ?? Txn.valueRefusalOf(value)

export function rangeRefusalOf(range: Omit<Range, "_tag">): Errors.RangeRefusal | undefined {
  const { continuation, limit, span } = range
  const limitMax = Limits.rangeEntriesMax
  if (!Number.isInteger(limit) || limit < 1 || limit > limitMax) {
    return new Errors.RangeLimitOutOfRange({ limit, limitMax })
  }
  for (const bound of [...Span.boundsGiven(span), continuation ?? none]) {
    const refusal = bound.length === 0 ? undefined : Txn.keyRefusalOf(bound)
    if (refusal !== undefined) return refusal
  }
  return undefined
}

export function txnRefusalOf(txn: Txn.Txn): Errors.TxnRefusal | undefined {
  const refusal = Txn.refusalOf(txn)
  if (refusal !== undefined) return refusal
  const bytes = bytesOf(txn)
  const bytesMax = Limits.requestBytesMax
  return bytes > bytesMax ? new Errors.RequestTooLarge({ bytes, bytesMax }) : undefined
}

/** Returns the size of the encoded request. */
function bytesOf(command: Command): number {
  switch (command._tag) {
    case "Put":
      return 3 + Txn.leaseBytesOf(command) + command.key.length + command.value.length
    case "Delete":
    case "Get":
      return 1 + command.key.length
    case "Range":
      return 5 + Span.bytesOf(command.span) + (command.continuation?.length ?? 0)
    case "Txn":
      return 1 + Txn.bytesOf(command)
  }
}

/** Reads the rest of the input, which must be from `min` to `max` bytes long. */
function readRest(reader: ByteReader, min: number, max: number): Buffer {
  if (reader.remaining < min) reader.refuse("truncated")
  if (reader.remaining > max) reader.refuse("outOfRange")
  return reader.rest()
}
