/**
 * Effect's `MessageStorage` on Sealog: stores the messages of a cluster, and therefore its workflows.
 *
 * It requires `KvStore`, from an embedded node or a client. Messages are sealed like any other value.
 * Proof: `test/layers/effect-cluster/SealogMessageStorage.test.ts`.
 */
import { MalformedMessage } from "effect/cluster/ClusterError"
import * as ClusterSchema from "effect/cluster/ClusterSchema"
import * as Envelope from "effect/cluster/Envelope"
import * as MessageStorage from "effect/cluster/MessageStorage"
import type { ShardingConfig } from "effect/cluster/ShardingConfig"
import * as Snowflake from "effect/cluster/Snowflake"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import type { KvStore } from "../../services/requests/KvStore.ts"
import * as OptionArguments from "../decorators/OptionArguments.ts"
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
import { failing, repeated, TooLarge } from "./Records.ts"
import * as Writes from "./Writes.ts"

/** Says where the messages are stored. All runners of one Effect cluster need the same prefix. */
export interface Options {
  /** The key prefix in `KvStore`. Defaults to "cluster/". */
  readonly prefix?: string | undefined
}

const keysOf = ({ prefix = "cluster/" }: Options) => MessageRecords.keysUnder(`${prefix}message/`)

/** Runs one storage call and logs any failure. During shutdown, the call has a time limit. */
const makeRun = Effect.map(FailureLog.make, (logFailures) => {
  const limit = MessageShutdown.make()
  return <A, E>(operation: string, call: Effect.Effect<A, E>) => logFailures(operation, limit(call))
})

/**
 * Builds the storage in Effect's encoded form, for `MessageStorage.makeEncoded`. Prefer {@link layer}, which
 * also handles oversized requests and replies.
 */
export const makeEncoded = (
  options: Options
): Effect.Effect<MessageStorage.Encoded, never, KvStore> =>
  Effect.flatMap(makeRun, (run) => makeMethods(options, run))

const makeMethods = Effect.fnUntraced(function* (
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
  const answers = yield* MessageReads.makeAnswers(keys, parts)
  const { requestsForAddress } = yield* MessageReads.makeOfAddress(keys)
  const saveRequest = yield* MessageRequests.makeSave(keys, parts)
  const saveControl = yield* MessageWrites.makeSaveControl(keys, parts)
  const saveReply = yield* MessageReplies.makeSave(keys, parts)
  const { clearReplies } = yield* MessageWrites.makeReopening(keys, parts)
  const { clearAddress, deleteProcessed } = yield* MessageWrites.makeRemovals(keys, parts)
  const saveEnvelope: MessageStorage.Encoded["saveEnvelope"] = ({
    deliverAt,
    envelope,
    primaryKey
  }) =>
    envelope._tag === "Request"
      ? failing(repeated(saveRequest({ envelope, primaryKey, deliverAt })))
      : Effect.as(
          failing(repeated(saveControl(envelope))),
          MessageStorage.SaveResultEncoded.Success()
        )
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
    saveReply: (reply) => run("store a reply", failing(saveReply(reply))),
    unprocessedMessages: withLogging("read messages", messages.unprocessedMessages),
    unprocessedMessagesById: withLogging("read messages", messages.unprocessedMessagesById),
    requestIdForPrimaryKey: withLogging("find a request", answers.requestIdForPrimaryKey),
    repliesFor: withLogging("read replies", answers.repliesFor),
    repliesForUnfiltered: withLogging("read replies", answers.repliesForUnfiltered),
    clearReplies: withLogging("reset a request", clearReplies),
    clearAddress: withLogging("remove messages", clearAddress),
    withTransaction: (yield* Writes.make).transaction,
    resetRequests: (requestIds) => Effect.sync(() => claims.forget(requestIds.map(String))),
    resetAddresses: (addresses) => Effect.sync(() => claims.forgetAddresses(addresses)),
    resetShards: (shardIds) => Effect.sync(() => claims.forgetShards(shardIds))
  }
  return encoded
})

/**
 * Builds the full `MessageStorage`, which differs from `makeEncoded` in three ways. A workflow fails
 * permanently if its request is oversized. Callers receive a failure instead of an oversized reply. A lookup
 * by primary key also checks the entity's address.
 */
const make = Effect.fnUntraced(function* (options: Options) {
  const run = yield* makeRun
  const storage = yield* MessageStorage.makeEncoded(yield* makeMethods(options, run))
  const { find } = yield* MessageRequests.makeLookup(keysOf(options))
  return MessageStorage.MessageStorage.of({
    ...storage,
    // The workflow engine retries a `PersistenceError` forever, but an oversized request can never be stored.
    // So report a different error to workflows.
    saveRequest: (request) =>
      Effect.mapError(storage.saveRequest(request), (error) =>
        error.cause instanceof TooLarge &&
        request.envelope.address.entityType.startsWith("Workflow/")
          ? new MalformedMessage({ cause: error.cause })
          : error
      ),
    saveReply: (original) =>
      Effect.catchTag(storage.saveReply(original), "PersistenceError", (error) => {
        if (!(error.cause instanceof TooLarge)) return Effect.fail(error)
        const { reply, rpc } = original
        // The failed call has already stored an error reply instead of the oversized reply. But the callers
        // that wait in this process have not been notified. Saving the error reply again notifies them.
        const deliver = storage.saveReply(MessageReplies.defectFor(reply, error.cause))
        // An oversized chunk is never acknowledged, so its handler would wait forever and block the entity.
        // Interrupt the handler, unless it is marked as uninterruptible: Effect would keep restarting such a
        // handler.
        const mustStop =
          reply._tag === "Chunk" && !ClusterSchema.isUninterruptibleForServer(rpc.annotations)
        return mustStop ? Effect.andThen(deliver, Effect.interrupt) : deliver
      }),
    requestIdForPrimaryKey: (target) =>
      run(
        "find a request",
        failing(repeated(find(target, Envelope.primaryKeyByAddress(target))))
      ).pipe(Effect.map(({ id }) => Option.map(Option.fromUndefinedOr(id), Snowflake.Snowflake)))
  })
})

/**
 * Provides Effect's `MessageStorage`, which stores the requests and replies of entities and workflows.
 * `withTransaction` covers only the writes to this storage, and commits them as one log entry.
 */
export const layer = (
  options: Options = {}
): Layer.Layer<MessageStorage.MessageStorage, never, KvStore | ShardingConfig> =>
  Layer.fresh(
    Layer.effect(MessageStorage.MessageStorage, make(OptionArguments.ofLayer(options)))
  ).pipe(Layer.provide(Snowflake.layerGenerator))
