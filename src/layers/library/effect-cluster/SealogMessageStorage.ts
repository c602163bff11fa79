/**
 * Effect's `MessageStorage` on Sealog: stores the messages of a cluster, and therefore its workflows.
 *
 * It requires `KvStore`, from an embedded node or a client. Messages are sealed like any other value.
 * Proof: `test/layers/library/effect-cluster/SealogMessageStorage.test.ts`.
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
import type { KvStore } from "../../../services/store/KvStore.ts"
import * as OptionArguments from "../../base/calls/OptionArguments.ts"
import type { Options } from "./EncodedStorage.ts"
import * as EncodedStorage from "./EncodedStorage.ts"
import * as MessageReplies from "./MessageReplies.ts"
import { TooLarge } from "./Records.ts"

export type { Options }

/**
 * Builds the full `MessageStorage`, which differs from the encoded form in three ways. A workflow fails
 * permanently if its request is oversized. Callers receive a failure instead of an oversized reply. A lookup
 * by primary key also checks the entity's address.
 */
const make = Effect.fnUntraced(function* (options: Options) {
  const { find, ...encoded } = yield* EncodedStorage.make(options)
  const storage = yield* MessageStorage.makeEncoded(encoded)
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
      find(target, Envelope.primaryKeyByAddress(target)).pipe(
        Effect.map(({ id }) => Option.map(Option.fromUndefinedOr(id), Snowflake.Snowflake))
      )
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
