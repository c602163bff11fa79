/** A swapped clock can show a fraction of a millisecond. The formats store whole milliseconds. */
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Stream from "effect/Stream"
import * as TestClock from "effect/testing/TestClock"
import { SnapshotFileReader } from "../../../../src/domain/replication/snapshot/SnapshotFile.ts"
import { Member, NodeName, NodeProcedures, runProcedure } from "../../../../src/index.ts"
import * as Recovery from "../../../../src/layers/node/restore/Recovery.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { ClusterAdmin } from "../../../../src/services/membership/ClusterAdmin.ts"
import { SnapshotSaver } from "../../../../src/services/replication/SnapshotSaver.ts"
import { MemoryDatabase, SharedLogMemory, SharedNode } from "../../../../src/shared.ts"
import { flip } from "../../../support/FlippedRows.ts"
import { kek, memoryNode } from "../../../support/MemoryNode.ts"
import { enableStorage, put, ready, status, text } from "../../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"

const nowMillis = 1_893_456_000_000.5

/** Stops the wall clock at `nowMillis`. Waits and deadlines go on as before. */
const atFraction = <A, E, R>(work: Effect.Effect<A, E, R>) =>
  Clock.clockWith((clock) =>
    Effect.provideService(work, Clock.Clock, {
      currentTimeMillis: Effect.succeed(nowMillis),
      currentTimeMillisUnsafe: () => nowMillis,
      currentTimeNanos: clock.currentTimeNanos,
      currentTimeNanosUnsafe: () => clock.currentTimeNanosUnsafe(),
      monotonicTimeNanos: clock.monotonicTimeNanos,
      monotonicTimeNanosUnsafe: () => clock.monotonicTimeNanosUnsafe(),
      sleep: (duration) => clock.sleep(duration)
    })
  )

it.effect("a data key gets its creation time in whole milliseconds", () =>
  Effect.gen(function* () {
    yield* TestClock.adjust(0.5)
    yield* Effect.gen(function* () {
      yield* ready
      yield* (yield* ClusterAdmin).raiseLevel
      yield* enableStorage
      yield* TestClock.adjust("1 minute")
      const { keys } = yield* status
      expect(keys.map(({ createdMillis }) => createdMillis)).toEqual([60_000, 60_000])
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  })
)

it.live("a backup is saved at a fraction of a millisecond", () =>
  Effect.gen(function* () {
    yield* Effect.andThen(ready, put("k", "v"))
    const pieces = yield* Stream.runCollect(yield* (yield* SnapshotSaver).save)
    const reader = new SnapshotFileReader()
    reader.push(Buffer.concat(pieces))
    expect(yield* Effect.fromResult(reader.head())).toMatchObject({
      savedAtMillis: 1_893_456_000_000
    })
  }).pipe(Effect.scoped, Effect.provide(memoryNode({ disk: new MemoryDisk() })), atFraction)
)

it.live("an encrypted log in a database gets its snapshot at a fraction of a millisecond", () => {
  const database = new MemoryDatabase()
  const settings = { compactionEntries: 20, compactionTailEntries: 5 }
  const node = Layer.provide(SharedNode.layerKv({ sealing: "required", settings }), [
    SharedLogMemory.layer({ database, log: "orders" }),
    kek()
  ])
  const trimmedIndex = () => database.read("orders").head.trimmed.index
  return Effect.gen(function* () {
    for (let count = 0; count < 1000 && trimmedIndex() < 20; count++) yield* put("k", "v")
    expect(trimmedIndex()).toBeGreaterThanOrEqual(20)
  }).pipe(Effect.provide(node), atFraction)
})

it.live("`recover` rescues the sound keys at a fraction of a millisecond", () =>
  Effect.gen(function* () {
    const root = yield* temporaryDirectory
    const [directory, into] = [join(root, "old"), join(root, "new")]
    yield* Effect.gen(function* () {
      for (const key of "ab") yield* put(key, key)
      yield* runProcedure(NodeProcedures.compact())
      yield* flip("kv", "b")
    }).pipe(
      Effect.provide(
        Member.layerKv({ directory, nodeName: NodeName.make("n1"), beginSealed: true })
      )
    )
    const recovering = Recovery.recover({ directory, into, keepsAccess: false, skipsDamaged: true })
    expect(yield* atFraction(Effect.scoped(recovering))).toMatchObject({
      lost: [{ key: text("b") }]
    })
  }).pipe(Effect.provide([kek(), Logger.layer([])]))
)
