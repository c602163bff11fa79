/** SPEC §16: whoever asks for a snapshot file again, in the same scope, has his turn. */
import { assert, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { LeaderNotReady } from "../../../../src/domain/replication/engine/Errors.ts"
import * as SnapshotSaverLive from "../../../../src/layers/replication/engine/SnapshotSaverLive.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { SnapshotSaver } from "../../../../src/services/replication/SnapshotSaver.ts"
import { memoryNode } from "../../../support/MemoryNode.ts"
import { put, ready } from "../../../support/NodeCalls.ts"

it.effect(
  "saving a snapshot that fails with LeaderNotReady can be retried in the same scope, and succeeds once the leader is ready",
  () =>
    Effect.gen(function* () {
      const node = yield* Layer.build(memoryNode({ disk: new MemoryDisk() }))
      yield* Effect.provideContext(Effect.andThen(ready, put("k", "v")), node)
      const engine = Context.get(node, RaftEngine)
      let refusalsLeft = 3
      const readIndex = Effect.suspend(() =>
        refusalsLeft-- > 0 ? Effect.fail(new LeaderNotReady({ awaits: "noop" })) : engine.readIndex
      )
      const electing = Context.add(node, RaftEngine, { ...engine, readIndex })
      const saver = yield* Effect.provideContext(Layer.build(SnapshotSaverLive.layer), electing)
      const { save } = Context.get(saver, SnapshotSaver)
      yield* Effect.scoped(Effect.retry(save, { times: 3 }))
      assert.strictEqual(refusalsLeft, -1)
      // The turn of one that was made ends with its scope.
      yield* Effect.scoped(save)
    }).pipe(Effect.scoped)
)

it.effect(
  "a backup that waits for another can be interrupted, and leaves the turn to the next",
  () =>
    Effect.gen(function* () {
      const node = yield* Layer.build(memoryNode({ disk: new MemoryDisk() }))
      yield* Effect.provideContext(Effect.andThen(ready, put("k", "v")), node)
      const { save } = Context.get(node, SnapshotSaver)
      yield* Effect.scoped(
        Effect.gen(function* () {
          yield* save
          const queued = yield* Effect.forkChild(Effect.scoped(save), { startImmediately: true })
          queued.interruptUnsafe()
          for (let turn = 0; turn < 100; turn++) yield* Effect.yieldNow
          assert.isDefined(queued.pollUnsafe())
        })
      )
      yield* Effect.scoped(save)
    }).pipe(Effect.scoped)
)
