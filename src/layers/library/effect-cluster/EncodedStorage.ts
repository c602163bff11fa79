/**
 * The methods of Effect's `MessageStorage` in their encoded form, which `SealogMessageStorage` builds on.
 *
 * Proof: `test/layers/library/effect-cluster/SealogMessageStorage.test.ts`.
 */
import * as MessageStorage from "effect/cluster/MessageStorage"
import * as Effect from "effect/Effect"
import { KvStore } from "../../../services/store/KvStore.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as FailureLog from "../values/FailureLog.ts"
import * as MessageParts from "./MessageParts.ts"
import * as MessagePolls from "./MessagePolls.ts"
import * as MessageReads from "./MessageReads.ts"
import * as MessageReplies from "./MessageReplies.ts"
import * as MessageRequests from "./MessageRequests.ts"
import * as MessageShutdown from "./MessageShutdown.ts"
import * as MessageWrites from "./MessageWrites.ts"
import { failing, repeated } from "./Records.ts"

/** Says where the messages are stored. All runners of one Effect cluster need the same prefix. */
export interface Options {
  /** The key prefix in `KvStore`. Defaults to "cluster/". */
  readonly prefix?: string | undefined
}

const saveEnvelope = (
  parts: MessageParts.Parts,
  { deliverAt, envelope, primaryKey }: Parameters<MessageStorage.Encoded["saveEnvelope"]>[0]
) =>
  envelope._tag === "Request"
    ? repeated(MessageRequests.save(parts, { envelope, primaryKey, deliverAt }))
    : Effect.as(
        repeated(MessageWrites.saveControl(parts, envelope)),
        MessageStorage.SaveResultEncoded.Success()
      )

/** Builds Effect's methods, and `find`, which looks a request up by its entity and its primary key. */
export const make = Effect.fnUntraced(function* ({ prefix = "cluster/" }: Options) {
  const parts = MessageParts.make(yield* KvStore, prefix, yield* MonotonicClock.now)
  const { claims } = parts
  const logFailures = yield* FailureLog.make
  const limit = MessageShutdown.make()
  /** Runs one storage call, and wraps and logs any failure. During shutdown, the call has a time limit. */
  const withLogging =
    <Args extends ReadonlyArray<unknown>, A, E>(
      operation: string,
      method: (parts: MessageParts.Parts, ...args: Args) => Effect.Effect<A, E>
    ) =>
    (...args: Args) =>
      logFailures(operation, limit(failing(method(parts, ...args))))
  const repliesFor = (isNew: boolean) =>
    withLogging("read replies", (parts, ids: ReadonlyArray<string>) =>
      repeated(MessageReads.repliesOf(parts, ids, isNew))
    )
  // The oldest supported version of `effect` does not have these methods.
  const newerMethods = {
    requestsForAddress: withLogging("read messages", MessageReads.requestsForAddress),
    deleteProcessed: withLogging("remove messages", MessageWrites.deleteProcessed)
  }
  const encoded: MessageStorage.Encoded = {
    ...newerMethods,
    saveEnvelope: withLogging("store a message", saveEnvelope),
    saveReply: withLogging("store a reply", MessageReplies.save),
    unprocessedMessages: withLogging("read messages", MessagePolls.unprocessed),
    unprocessedMessagesById: withLogging("read messages", MessagePolls.unprocessedById),
    requestIdForPrimaryKey: withLogging("find a request", MessageReads.requestIdOf),
    repliesFor: repliesFor(true),
    repliesForUnfiltered: repliesFor(false),
    clearReplies: withLogging("reset a request", MessageWrites.reopen),
    clearAddress: withLogging("remove messages", MessageWrites.clearAddress),
    withTransaction: parts.transaction,
    resetRequests: (requestIds) => Effect.sync(() => claims.forget(requestIds.map(String))),
    resetAddresses: (addresses) => Effect.sync(() => claims.forgetAddresses(addresses)),
    resetShards: (shardIds) => Effect.sync(() => claims.forgetShards(shardIds))
  }
  const find = withLogging("find a request", (...args: Parameters<typeof MessageRequests.find>) =>
    repeated(MessageRequests.find(...args))
  )
  return { ...encoded, find }
})
