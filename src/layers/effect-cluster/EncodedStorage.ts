/**
 * The methods of Effect's `MessageStorage` in their encoded form, which `SealogMessageStorage` builds on.
 *
 * Proof: `test/layers/effect-cluster/SealogMessageStorage.test.ts`.
 */
import * as MessageStorage from "effect/cluster/MessageStorage"
import * as Effect from "effect/Effect"
import type { KvStore } from "../../services/requests/KvStore.ts"
import * as FailureLog from "../program/FailureLog.ts"
import * as MonotonicClock from "../runtime/MonotonicClock.ts"
import { MessageClaims } from "./MessageClaims.ts"
import * as MessageReads from "./MessageReads.ts"
import * as MessageRecords from "./MessageRecords.ts"
import * as MessageRepair from "./MessageRepair.ts"
import * as MessageReplies from "./MessageReplies.ts"
import * as MessageRequests from "./MessageRequests.ts"
import { MessageScan } from "./MessageScan.ts"
import * as MessageShutdown from "./MessageShutdown.ts"
import * as MessageWrites from "./MessageWrites.ts"
import { failing, repeated } from "./Records.ts"
import * as Writes from "./Writes.ts"

/** Says where the messages are stored. All runners of one Effect cluster need the same prefix. */
export interface Options {
  /** The key prefix in `KvStore`. Defaults to "cluster/". */
  readonly prefix?: string | undefined
}

export const keysOf = ({ prefix = "cluster/" }: Options) =>
  MessageRecords.keysUnder(`${prefix}message/`)

/** Runs one storage call, and wraps and logs any failure. During shutdown, the call has a time limit. */
export const makeRun = Effect.map(FailureLog.make, (logFailures) => {
  const limit = MessageShutdown.make()
  return <A, E>(operation: string, call: Effect.Effect<A, E>) =>
    logFailures(operation, limit(failing(call)))
})

/** Builds the methods with a `run` of their own. */
export const make = (options: Options): Effect.Effect<MessageStorage.Encoded, never, KvStore> =>
  Effect.flatMap(makeRun, (run) => makeMethods(options, run))

export const makeMethods = Effect.fnUntraced(function* (
  options: Options,
  run: Effect.Success<typeof makeRun>
) {
  const keys = keysOf(options)
  const scan = new MessageScan(keys, yield* MonotonicClock.now)
  const claims = new MessageClaims(() => scan.restart())
  const replies = yield* MessageReads.makeReplies(keys)
  const requestOf = yield* MessageReads.makeRequestOf(keys)
  const repair = yield* MessageRepair.make(keys, { replies, requestOf })
  const parts = { claims, repair, replies, requestOf, scan }
  const messages = yield* MessageReads.makeMessages(keys, parts)
  const requestsForAddress = yield* MessageReads.makeOfAddress(keys)
  const requestIdOf = yield* MessageReads.makeRequestIdOf(keys)
  const saveRequest = yield* MessageRequests.makeSave(keys, parts)
  const saveControl = yield* MessageWrites.makeSaveControl(keys, parts)
  const saveReply = yield* MessageReplies.makeSave(keys, parts)
  const clearReplies = yield* MessageWrites.makeReopening(keys, parts)
  const { clearAddress, deleteProcessed } = yield* MessageWrites.makeRemovals(keys, parts)
  const saveEnvelope = ({
    deliverAt,
    envelope,
    primaryKey
  }: Parameters<MessageStorage.Encoded["saveEnvelope"]>[0]) =>
    envelope._tag === "Request"
      ? repeated(saveRequest({ envelope, primaryKey, deliverAt }))
      : Effect.as(repeated(saveControl(envelope)), MessageStorage.SaveResultEncoded.Success())
  const withLogging =
    <Args extends ReadonlyArray<unknown>, A, E>(
      operation: string,
      method: (...args: Args) => Effect.Effect<A, E>
    ) =>
    (...args: Args) =>
      run(operation, method(...args))
  // The oldest supported version of `effect` does not have these methods.
  const newerMethods = {
    requestsForAddress: withLogging("read messages", requestsForAddress),
    deleteProcessed: withLogging("remove messages", deleteProcessed)
  }
  const encoded: MessageStorage.Encoded = {
    ...newerMethods,
    saveEnvelope: withLogging("store a message", saveEnvelope),
    saveReply: withLogging("store a reply", saveReply),
    unprocessedMessages: withLogging("read messages", messages.unprocessedMessages),
    unprocessedMessagesById: withLogging("read messages", messages.unprocessedMessagesById),
    requestIdForPrimaryKey: withLogging("find a request", requestIdOf),
    repliesFor: withLogging("read replies", (ids) => repeated(replies.allOf(ids, true))),
    repliesForUnfiltered: withLogging("read replies", (ids) => repeated(replies.allOf(ids, false))),
    clearReplies: withLogging("reset a request", clearReplies),
    clearAddress: withLogging("remove messages", clearAddress),
    withTransaction: (yield* Writes.make).transaction,
    resetRequests: (requestIds) => Effect.sync(() => claims.forget(requestIds.map(String))),
    resetAddresses: (addresses) => Effect.sync(() => claims.forgetAddresses(addresses)),
    resetShards: (shardIds) => Effect.sync(() => claims.forgetShards(shardIds))
  }
  return encoded
})
