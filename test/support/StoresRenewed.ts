/** Rewrites a node's stores as a scrub does, without running the node. */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { GroupId } from "../../src/domain/Ids.ts"
import * as StateScrub from "../../src/layers/encryption/cleanup/StateScrub.ts"
import { RaftEngine } from "../../src/services/replication/RaftEngine.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"

/** An idle engine: it is always between two rounds, so work runs immediately. */
export const idleEngine = Layer.succeed(RaftEngine, {
  betweenRounds: (work) => Effect.orDie(work)
} as Partial<RaftEngine["Service"]> as RaftEngine["Service"])

export const renewed = (groupId: GroupId) =>
  StateScrub.renew(groupId).pipe(
    Effect.provide(idleEngine),
    Effect.andThen(Effect.flatMap(RaftLogStore, ({ writeAnew }) => writeAnew))
  )
