/**
 * Schemas for the failures of the key-value store. An HTTP or RPC handler can declare a whole group of
 * failures with one schema.
 *
 * Each schema has the same name as a TypeScript type, but covers more errors than that type. The extra errors
 * are those for invalid arguments, and those that `Kv` and `KvValues` add. No schema accepts `SchemaError`.
 * Proof: `test/layers/library/values/KvFailures.test.ts`.
 */
import * as Schema from "effect/Schema"
import { Malformed } from "../../../domain/base/bytes/Errors.ts"
import { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import { RangeFailure, TxnFailure } from "../../../domain/server/api/KvApi.ts"
import { LeaseTimeOutOfRange, LockLost, TooManyLeases } from "../../../domain/store/lease/Errors.ts"
import { TooManySessions } from "../../../domain/store/session/Errors.ts"
import { Compacted, UpgradeUnfinished } from "../../../domain/store/watch/Errors.ts"
import type * as Locks from "../../../services/library/Locks.ts"
import type * as KvStore from "../../../services/store/KvStore.ts"
import { KeyContended } from "./KvModify.ts"
import { FieldOwnerUnclear } from "./UnknownFields.ts"

/** The failures of a read, other than the errors for invalid arguments. */
export type KvReadFailure = KvStore.KvReadFailure

/** The schema of every failure of a get or a range, including invalid arguments and `Malformed`. */
export const KvReadFailure = Schema.Union([RangeFailure, AccessDenied, Malformed])

/** The failures of a write, other than the errors for invalid arguments. */
export type KvWriteFailure = KvStore.KvWriteFailure

/** The schema of every failure of a put, a delete, a transaction or `modify`. It includes `KvReadFailure`. */
export const KvWriteFailure = Schema.Union([
  KvReadFailure,
  TxnFailure,
  TooManySessions,
  KeyContended,
  FieldOwnerUnclear,
  LeaseTimeOutOfRange,
  UpgradeUnfinished
])

/** The failures that can occur while waiting for a lock. */
export type LockFailure = Locks.LockFailure

/** The schema of every failure of a lock, a lease or a watch, including `LockLost` and `KvWriteFailure`. */
export const LockFailure = Schema.Union([KvWriteFailure, Compacted, LockLost, TooManyLeases])
