/**
 * A node whose log is in a directory until it is moved to a database, under everything that uses it
 * (SPEC §25).
 *
 * It opens the log wherever that is. What must never happen: a service that is another one after the move.
 * Proof: `test/layers/node/MovableNode.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Position from "../../domain/raft/Position.ts"
import { movedFormat } from "../../domain/state/Errors.ts"
import { LogMove } from "../../services/database-log/LogMove.ts"
import { SharedLead } from "../../services/database-log/SharedLead.ts"
import type { SharedLog } from "../../services/database-log/SharedLog.ts"
import type { KekProvider } from "../../services/encryption/KekProvider.ts"
import * as LogMoveLive from "../database-log/LogMoveLive.ts"
import { MovableLog } from "../database-log/MovableLog.ts"
import * as SharedSealingLive from "../database-log/SharedSealingLive.ts"
import * as SharedSlots from "../database-log/Slots.ts"
import * as UnmovedDirectory from "../database-log/UnmovedDirectory.ts"
import * as NodeIdentityFile from "../storage/NodeIdentityFile.ts"
import * as CsprngNode from "./CsprngNode.ts"
import * as Node from "./Node.ts"
import * as NodeOptions from "./NodeOptions.ts"
import * as NodeParts from "./NodeParts.ts"
import * as NodeWithParts from "./NodeWithParts.ts"
import type * as Sealog from "./Sealog.ts"
import * as SharedNode from "./SharedNode.ts"

const { groupId } = Node

/** With `sealing`, a directory in plaintext opens, but its log moves only after the cutover. */
export interface Options extends Sealog.LmdbOptions, Pick<SharedNode.Options, "sealing"> {}

const ofDirectory = ({ sealing, ...options }: Options) =>
  Layer.suspend(() => {
    const movable = new MovableLog(groupId)
    const { over } = movable
    const grounded = NodeWithParts.alone.pipe(
      Layer.provideMerge(Layer.succeed(SharedLead, movable.lead)),
      Layer.provideMerge(Node.stores({ ...options, over })),
      Layer.provideMerge(Layer.mergeAll(CsprngNode.layer, NodeOptions.layer(options)))
    )
    return LogMoveLive.layer({ groupId, movable }).pipe(
      Layer.provideMerge(SharedSlots.layer),
      Layer.provideMerge(NodeWithParts.ownKv(options, SharedNode.log)),
      Layer.provideMerge(NodeIdentityFile.layer(options)),
      Layer.provide(SharedSealingLive.layer(sealing)),
      Layer.provideMerge(NodeParts.layer),
      Layer.provide(UnmovedDirectory.guard(groupId)),
      Layer.provide(grounded),
      Node.isolatedAs({ ...options, beginSealed: sealing !== undefined || options.beginSealed })
    )
  })

const ofDatabase = (options: Options) => {
  const done = Layer.succeed(LogMove, {
    isDone: () => true,
    move: Effect.succeed(Position.noIndex)
  })
  return Layer.merge(SharedNode.layerKv(options), done)
}

/** With the key-value store. `SharedLog` is where the log will be. */
export const layerKv = (
  options: Options
): Layer.Layer<
  Sealog.Services | Sealog.Store | LogMove,
  SharedNode.StartFailure,
  KekProvider | SharedLog
> =>
  Layer.catchTag(ofDirectory(options), "FormatVersionUnknown", (failure) =>
    failure.found === movedFormat ? ofDatabase(options) : Layer.effectContext(Effect.fail(failure))
  )
