/**
 * A transaction of the KV state machine: a list of conditions (*compares*) and two branches (SPEC §7). One
 * branch runs if all conditions are true, and the other runs otherwise. `Command.ts` documents the encoding.
 *
 * A key occurs at most once in each branch, so the order of operations cannot matter. Limits apply to each
 * branch separately. {@link refusalOf} and {@link read} must enforce the same limits.
 * Proof: `Command.test.ts`.
 */
import { asBuffer, type ByteReader } from "../../base/bytes/ByteReader.ts"
import type { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import type { LeaseId, Revision } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import * as Limits from "../../Limits.ts"
import * as Errors from "./Errors.ts"

/** A comparison has the form `stored OPERATOR operand`, where the operand comes from the request. */
export type Operator = "equal" | "notEqual" | "less" | "greater"

/**
 * A condition that a transaction checks on one key. A missing key has revision 0. A `Value` condition on a
 * missing key is true only if the operator is `notEqual`.
 */
export type Compare =
  | { readonly _tag: "Exists"; readonly key: Uint8Array; readonly exists: boolean }
  /** Compares the revision of the last request that wrote the key. */
  | {
      readonly _tag: "Revision"
      readonly key: Uint8Array
      readonly operator: Operator
      readonly revision: Revision
    }
  /** Compares values lexicographically, as unsigned bytes. */
  | {
      readonly _tag: "Value"
      readonly key: Uint8Array
      readonly operator: Operator
      readonly value: Uint8Array
    }

/** A put, a delete or a get in a branch of a transaction. A range cannot be part of a transaction. */
export type Operation =
  | {
      readonly _tag: "Put"
      readonly key: Uint8Array
      readonly value: Uint8Array
      /** The key is deleted when this lease ends. */
      readonly lease?: LeaseId | undefined
    }
  | { readonly _tag: "Delete"; readonly key: Uint8Array }
  | { readonly _tag: "Get"; readonly key: Uint8Array }

/** A time to live that counts from the write, or a deadline in Unix milliseconds. */
export type Expiry = { readonly ttlMillis: number } | { readonly expiresAt: number }

/** A put whose key expires. It has its own tag, so that no store can mistake it for a plain put. */
export interface ExpiringPut {
  readonly _tag: "ExpiringPut"
  /** 1 to 1,024 bytes. */
  readonly key: Uint8Array
  /** At most 1 MiB. */
  readonly value: Uint8Array
  /** When the key is deleted. */
  readonly expiry: Expiry
}

/** An operation of a transaction that may give keys a deadline. */
export type AnyOperation = Operation | ExpiringPut

/**
 * A list of conditions and two branches. The conditions decide which branch runs. All writes of that branch
 * get the same revision.
 */
export interface Txn {
  readonly _tag: "Txn"
  /**
   * The conditions for running `onSuccess`. An empty list counts as true. This list and each branch can have
   * at most 128 items.
   */
  readonly compares: ReadonlyArray<Compare>
  readonly onSuccess: ReadonlyArray<AnyOperation>
  readonly onFailure: ReadonlyArray<AnyOperation>
}

type PartRefusal = Exclude<Errors.TxnRefusal, Errors.RequestTooLarge>

export const operators = ["equal", "notEqual", "less", "greater"] as const
const compareTags = { Exists: 1, Revision: 2, Value: 3 } as const
const operationTags = { Put: 1, Delete: 2, Get: 3, LeasedPut: 4, ExpiringPut: 5 } as const

/**
 * The fewest bytes that an encoded compare or operation can take. The decoder uses these sizes to reject an
 * item count that is too high for the remaining input.
 */
const compareBytesMin = 5
const operationBytesMin = 4

/** Whether both branches only read. */
export const isReadOnly = ({ onFailure, onSuccess }: Txn): boolean =>
  [...onSuccess, ...onFailure].every(({ _tag }) => _tag === "Get")

/** Returns the maximum total size of the values that the transaction can return. */
export const answerBytesMax = ({ onFailure, onSuccess }: Txn): number => {
  const gets = (branch: ReadonlyArray<AnyOperation>) =>
    branch.filter(({ _tag }) => _tag === "Get").length
  const values = Math.max(gets(onSuccess), gets(onFailure))
  return Math.min(values * Limits.valueBytesMax, Limits.answerBytesMax)
}

/** Returns the number of bytes that {@link write} writes. */
export function bytesOf({ compares, onFailure, onSuccess }: Txn): number {
  let bytes = 3
  for (const compare of compares) bytes += compareBytesOf(compare)
  for (const operation of onSuccess) bytes += operationBytesOf(operation)
  for (const operation of onFailure) bytes += operationBytesOf(operation)
  return bytes
}

/** Writes the compares and both branches. The caller writes the tag byte that precedes them. */
export function write(writer: ByteWriter, { compares, onFailure, onSuccess }: Txn): void {
  writer.u8(compares.length)
  for (const compare of compares) writeCompare(writer, compare)
  writer.u8(onSuccess.length)
  for (const operation of onSuccess) writeOperation(writer, operation)
  writer.u8(onFailure.length)
  for (const operation of onFailure) writeOperation(writer, operation)
}

/** Reads a transaction that {@link write} wrote. Keys and values are views of the reader's bytes. */
export function read(reader: ByteReader): Txn {
  const compares: Array<Compare> = []
  const compareCount = readCount(reader, compareBytesMin)
  for (let count = 0; count < compareCount && !reader.isRefused; count++) {
    compares.push(readCompare(reader))
  }
  const onSuccess = readBranch(reader)
  const onFailure = readBranch(reader)
  return { _tag: "Txn", compares, onSuccess, onFailure }
}

/** Returns the first limit that the transaction violates, if any. */
export function refusalOf({ compares, onFailure, onSuccess }: Txn): PartRefusal | undefined {
  const countMax = Limits.transactionOperationsMax
  for (const { length: count } of [compares, onSuccess, onFailure]) {
    if (count > countMax) return new Errors.TooManyOperations({ count, countMax })
  }
  for (const part of [...compares, ...onSuccess, ...onFailure]) {
    const refusal = keyRefusalOf(part.key) ?? partRefusalOf(part)
    if (refusal !== undefined) return refusal
  }
  return hasRepeatedKey(onSuccess) || hasRepeatedKey(onFailure)
    ? new Errors.KeyRepeated({})
    : undefined
}

function partRefusalOf(part: Compare | AnyOperation): PartRefusal | undefined {
  if ("value" in part) return valueRefusalOf(part.value)
  return part._tag === "Revision" ? revisionRefusalOf(part.revision) : undefined
}

/**
 * Returns an error if the number is not a valid revision. The `Revision` type is no guarantee, because a
 * program that embeds Sealog can pass any number.
 */
export function revisionRefusalOf(revision: number): Errors.RevisionOutOfRange | undefined {
  const { revisionMax } = Limits
  const isRevision = Number.isInteger(revision) && revision >= 0 && revision <= revisionMax
  return isRevision ? undefined : new Errors.RevisionOutOfRange({ revision, revisionMax })
}

/** Returns an error if the key is empty or too long. */
export function keyRefusalOf(key: Uint8Array): Errors.KeyEmpty | Errors.KeyTooLarge | undefined {
  if (key.length === 0) return new Errors.KeyEmpty({})
  const bytesMax = Limits.keyBytesMax
  return key.length > bytesMax ? new Errors.KeyTooLarge({ bytes: key.length, bytesMax }) : undefined
}

/** Returns an error if the value is too long. */
export const valueRefusalOf = (value: Uint8Array): Errors.ValueTooLarge | undefined =>
  value.length > Limits.valueBytesMax
    ? new Errors.ValueTooLarge({ bytes: value.length, bytesMax: Limits.valueBytesMax })
    : undefined

function compareBytesOf(compare: Compare): number {
  const bytes = 3 + compare.key.length
  switch (compare._tag) {
    case "Exists":
      return bytes + 1
    case "Revision":
      return bytes + 9
    case "Value":
      return bytes + 5 + compare.value.length
  }
}

function writeCompare(writer: ByteWriter, compare: Compare): void {
  writer.u16(compare.key.length).bytes(compare.key).u8(compareTags[compare._tag])
  switch (compare._tag) {
    case "Exists":
      writer.u8(compare.exists ? 1 : 0)
      return
    case "Revision":
      writer.u8(operators.indexOf(compare.operator) + 1).u64(compare.revision)
      return
    case "Value":
      writer.u8(operators.indexOf(compare.operator) + 1)
      writer.u32(compare.value.length).bytes(compare.value)
  }
}

function readCompare(reader: ByteReader): Compare {
  const key = readKey(reader)
  switch (reader.choice(compareTags.Exists, compareTags.Value, "unknownTag")) {
    case compareTags.Revision: {
      const operator = readOperator(reader)
      const revision = reader.within("u64", 0, Limits.revisionMax) as Revision
      return { _tag: "Revision", key, operator, revision }
    }
    case compareTags.Value:
      return { _tag: "Value", key, operator: readOperator(reader), value: readValue(reader) }
    default:
      return { _tag: "Exists", key, exists: reader.within("u8", 0, 1) === 1 }
  }
}

const readOperator = (reader: ByteReader): Operator =>
  operators[reader.choice(1, operators.length, "unknownTag") - 1] ?? "equal"

function operationBytesOf(operation: AnyOperation): number {
  const bytes = 3 + operation.key.length
  if (operation._tag === "Delete" || operation._tag === "Get") return bytes
  return (
    bytes + 4 + operation.value.length + (operation._tag === "Put" ? leaseBytesOf(operation) : 8)
  )
}

/** Returns the bytes that the lease adds to an encoded put. */
export const leaseBytesOf = ({ lease }: { readonly lease?: LeaseId | undefined }): number =>
  lease === undefined ? 0 : 16

/** The leader must have replaced the put's time to live with a deadline. */
export function deadlineOf({ expiry }: ExpiringPut): number {
  invariant(
    "expiresAt" in expiry && expiry.expiresAt <= Limits.deadlineMax,
    "the log holds only valid deadlines"
  )
  return expiry.expiresAt
}

function writeOperation(writer: ByteWriter, operation: AnyOperation): void {
  const lease = operation._tag === "Put" ? operation.lease : undefined
  writer.u8(operationTags[lease === undefined ? operation._tag : "LeasedPut"])
  if (lease !== undefined) writer.hex128(lease)
  if (operation._tag === "ExpiringPut") writer.u64(deadlineOf(operation))
  writer.u16(operation.key.length).bytes(operation.key)
  if (operation._tag === "Delete" || operation._tag === "Get") return
  writer.u32(operation.value.length).bytes(operation.value)
}

function readBranch(reader: ByteReader): ReadonlyArray<AnyOperation> {
  const operations: Array<AnyOperation> = []
  const count = readCount(reader, operationBytesMin)
  for (let at = 0; at < count && !reader.isRefused; at++) {
    operations.push(readOperation(reader))
  }
  if (hasRepeatedKey(operations)) reader.refuse("repeated")
  return operations
}

function readOperation(reader: ByteReader): AnyOperation {
  const tag = reader.choice(operationTags.Put, operationTags.ExpiringPut, "unknownTag")
  if (tag === operationTags.ExpiringPut) {
    const expiry = { expiresAt: reader.within("u64", 0, Limits.deadlineMax) }
    return { _tag: "ExpiringPut", key: readKey(reader), value: readValue(reader), expiry }
  }
  if (tag === operationTags.LeasedPut) {
    const lease = reader.hex128() as LeaseId
    return { _tag: "Put", key: readKey(reader), value: readValue(reader), lease }
  }
  const key = readKey(reader)
  if (tag === operationTags.Put) return { _tag: "Put", key, value: readValue(reader) }
  return { _tag: tag === operationTags.Delete ? "Delete" : "Get", key }
}

function readCount(reader: ByteReader, itemBytesMin: number): number {
  if (reader.peekU8() > Limits.transactionOperationsMax) reader.refuse("outOfRange")
  return reader.count("u8", itemBytesMin)
}

const readKey = (reader: ByteReader): Buffer => reader.block("u16", 1, Limits.keyBytesMax)

const readValue = (reader: ByteReader): Buffer => reader.block("u32", 0, Limits.valueBytesMax)

function hasRepeatedKey(operations: ReadonlyArray<AnyOperation>): boolean {
  if (operations.length < 2) return false
  return (
    new Set(operations.map(({ key }) => asBuffer(key).toString("latin1"))).size < operations.length
  )
}
