/**
 * Snapshot files behind RPC, made as they are taken (SPEC §16).
 *
 * What must never happen: somebody who takes nothing and stays, since the disk keeps for him whatever is
 * replaced meanwhile. Proof: `test/layers/rpc/SnapshotTaken.test.ts`, `test/e2e/Snapshot.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { SnapshotApi } from "../../domain/api/SnapshotApi.ts"
import { SnapshotSaver } from "../../services/engine/SnapshotSaver.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import * as RunningClock from "../RunningClock.ts"
import * as Requests from "./Requests.ts"

export const layer = SnapshotApi.toLayer(
  Effect.gen(function* () {
    const { prove, save } = yield* SnapshotSaver
    const { clientStallMillis } = yield* NodeConfig
    const nowMillis = yield* RunningClock.now
    const { serve } = yield* Requests.make

    /** Ends the request if its client has taken nothing for as long as it may. */
    const takenInTime = <A>(pieces: Stream.Stream<A>) =>
      Effect.withFiber((request) =>
        Effect.gen(function* () {
          let takenAt = nowMillis()
          const watch = Effect.sync(() => {
            if (nowMillis() - takenAt >= clientStallMillis) request.interruptUnsafe()
          })
          yield* Effect.forkScoped(
            Effect.forever(Effect.andThen(Effect.sleep(clientStallMillis / 4), watch))
          )
          return Stream.map(pieces, (piece) => {
            takenAt = nowMillis()
            return piece
          })
        })
      )

    return SnapshotApi.of({
      SnapshotSave: (_, request) =>
        Stream.unwrap(serve(request, Effect.flatMap(save, takenInTime))),
      SnapshotProve: ({ begin }, request) => serve(request, prove(begin))
    })
  })
)
