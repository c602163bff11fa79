/**
 * Names for the result types that the services declare inline, so that a program can refer to them.
 * Proof: `test/layers/node/PublicNames.test.ts`.
 */
import type * as Effect from "effect/Effect"
import type { EncryptionStatus } from "../encryption/EncryptionAdmin.ts"
import type { KvStore } from "./KvStore.ts"

/**
 * The success type of a service's method.
 *
 * @typeParam Method - A method that returns an Effect.
 */
type AnswerOf<Method extends (...args: never) => Effect.Effect<unknown, unknown>> = Effect.Success<
  ReturnType<Method>
>

/** The result of a put: its revision. */
export type KvPut = AnswerOf<KvStore["Service"]["put"]>
/** The result of a delete: whether the key existed, and the revision after the delete. */
export type KvDeleted = AnswerOf<KvStore["Service"]["delete"]>
/** The result of a transaction: which branch ran, and that branch's results. */
export type KvTxn = AnswerOf<KvStore["Service"]["txn"]>

/** The description of a data key in the encryption status. It contains no key material. */
export type KeyStatus = EncryptionStatus["keys"][number]
/** The most recent cutover that a node has run. */
export type LastCutover = NonNullable<EncryptionStatus["lastCutover"]>
