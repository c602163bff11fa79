/**
 * The RPC handlers for snapshot files. A file is produced as fast as the client reads it (SPEC §16).
 *
 * While a snapshot is open, the disk space of overwritten data cannot be reused. So if a client stops
 * reading, the node ends that client's request.
 * Proof: `test/layers/server/rpc/SnapshotTaken.test.ts`, `test/e2e/Snapshot.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import * as Limits from "../../../domain/Limits.ts"
import { SnapshotApi } from "../../../domain/server/api/SnapshotApi.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { SnapshotSaver } from "../../../services/replication/SnapshotSaver.ts"
import { stillAllowed } from "../../../services/server/RequestCaller.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as Requests from "./Requests.ts"
import { ResponseBudget } from "./ResponseBudget.ts"

export const layer = SnapshotApi.toLayer(
  Effect.gen(function* () {
    const { prove, save } = yield* SnapshotSaver
    const { clientStallMillis } = yield* NodeConfig
    const nowMillis = yield* RunningClock.now
    const { serve } = yield* Requests.make

    /**
     * Reserves room before each piece is built. Interrupts the request if its client has read nothing for
     * `clientStallMillis`, or for the time that the largest piece takes on the slowest link.
     */
    const pace = (pieces: Stream.Stream<Uint8Array>) =>
      Effect.withFiber((request) =>
        Effect.gen(function* () {
          let lastReadAt = nowMillis()
          let stallMillis = clientStallMillis
          const checkStall = Effect.sync(() => {
            if (nowMillis() - lastReadAt >= stallMillis) request.interruptUnsafe()
          })
          yield* Periodic.every("backup stall", clientStallMillis / 4, checkStall)
          const { streamed: room } = yield* ResponseBudget
          return Stream.transformPull(pieces, (pull) =>
            Effect.succeed(
              Effect.gen(function* () {
                // The wait for room is not a stall, because other clients can cause it.
                lastReadAt = Number.POSITIVE_INFINITY
                room.settle(0)
                yield* room.take(Limits.answerBytesMax)
                const next = yield* pull
                const bytes = next.reduce((sum, piece) => sum + piece.length, 0)
                room.settle(bytes)
                stallMillis = Math.max(stallMillis, bytes / Limits.linkBytesPerMilliMin)
                lastReadAt = nowMillis()
                return next
              })
            )
          )
        })
      )

    return SnapshotApi.of({
      SnapshotSave: (_, request) =>
        Stream.unwrap(serve(request, Effect.flatMap(save, pace))).pipe(
          // The caller's role can change during the download.
          Stream.tap(() => Effect.flatten(stillAllowed))
        ),
      SnapshotProve: ({ begin }, request) => serve(request, prove(begin))
    })
  })
)
