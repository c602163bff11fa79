/**
 * Names for what the services answer where the services themselves have none, for those who write them down
 * in the types of their own program. Proof: `test/layers/node/PublicNames.test.ts`.
 */
import type * as Effect from "effect/Effect"
import type { EncryptionStatus } from "../encryption/EncryptionAdmin.ts"
import type { KvStore } from "./KvStore.ts"

type AnswerOf<Method extends (...given: never) => Effect.Effect<unknown, unknown>> = Effect.Success<
  ReturnType<Method>
>

/** Of a put: its revision. */
export type KvPut = AnswerOf<KvStore["Service"]["put"]>
/** Of a delete: was there such a key, and the revision after it. */
export type KvDeleted = AnswerOf<KvStore["Service"]["delete"]>
/** Of a transaction: which branch was done, and what it answered. */
export type KvTxn = AnswerOf<KvStore["Service"]["txn"]>

/** A data key, without its bytes. */
export type KeyStatus = EncryptionStatus["keys"][number]
/** The cutover that a node has run last. */
export type LastCutover = NonNullable<EncryptionStatus["lastCutover"]>
