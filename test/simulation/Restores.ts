/**
 * Recovers a cluster from the disk of a single surviving member (SPEC §16). Treats the whole log as
 * committed, saves the state, and restores it into a new cluster, which then accepts writes.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Schedule from "effect/Schedule"
import * as Stream from "effect/Stream"
import type { NodeName } from "../../src/domain/Ids.ts"
import * as Span from "../../src/domain/store/kv/Span.ts"
import * as KeystoreLive from "../../src/layers/encryption/keys/KeystoreLive.ts"
import * as AdmissionAlone from "../../src/layers/node/joining/AdmissionAlone.ts"
import * as Node from "../../src/layers/node/Node.ts"
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"
import * as NodeMemory from "../../src/layers/node/NodeMemory.ts"
import * as Recovery from "../../src/layers/node/restore/Recovery.ts"
import * as SnapshotRestore from "../../src/layers/node/restore/SnapshotRestore.ts"
import * as TransportNone from "../../src/layers/replication/peer/TransportNone.ts"
import { SnapshotSaver } from "../../src/services/replication/SnapshotSaver.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { csprng, kek, memoryNode } from "../support/MemoryNode.ts"
import { put, ready } from "../support/NodeCalls.ts"
import { identityOf } from "../support/NodeIdentities.ts"
import { settings } from "./ClusterCalls.ts"
import { anyOf, values } from "./Keks.ts"
import type { SimulatedDisk } from "./SimulatedDisk.ts"

export interface Restoring {
  /** The disk of the surviving member. */
  readonly left: SimulatedDisk
  /** An empty disk for the new cluster. */
  readonly disk: SimulatedDisk
  readonly seed: number
}

/** The contents of the store, one line per key. */
const content = Effect.gen(function* () {
  const store = yield* KvStore
  const { entries } = yield* store.range({ span: Span.all, limit: 10_000, stale: true })
  return entries.map(({ key, revision, value }) =>
    [key, value]
      .map((bytes) => Buffer.from(bytes).toString())
      .concat(String(revision))
      .join(" ")
  )
})

/** Returns a description of what went wrong, or `undefined` if the restore is correct. */
export const restores = Effect.fnUntraced(function* ({ disk, left: survivor, seed }: Restoring) {
  const parts = Layer.mergeAll(csprng(seed), NodeConfigLive.layer(settings), Logger.layer([]))
  const { nodeName } = yield* Effect.scoped(
    Effect.provide(
      Recovery.takenForCommitted,
      Layer.provide(NodeMemory.stores({ disk: survivor }), parts)
    )
  )
  const cutOff = Node.replicaKv({ nodeName }).pipe(
    Layer.provideMerge(Layer.mergeAll(TransportNone.cutOff, AdmissionAlone.layer())),
    Layer.provideMerge(NodeMemory.stores({ disk: survivor })),
    // Without slots, the first KEK that a node loads wraps its backup, so it must be the original KEK.
    Layer.provide(anyOf(values.toReversed())),
    Layer.provideMerge(parts)
  )
  const saved = yield* Effect.gen(function* () {
    const halt = yield* Recovery.replay
    if (halt !== undefined) return yield* halt
    const bytes = yield* Effect.flatMap(SnapshotSaver, ({ saveOwn }) => saveOwn)
    return { file: yield* Stream.runCollect(bytes), before: yield* content }
  }).pipe(Effect.provide(Layer.fresh(cutOff)), Effect.scoped)

  const input = { name: "a snapshot", bytes: Stream.fromIterable(saved.file), isRepeatable: true }
  const createNodeKey = () => Effect.succeed(identityOf(9).pin)
  const restoreWith = (value: number) =>
    SnapshotRestore.restoreHere(
      { input, nodeName: "new" as NodeName, keepsAccess: false },
      createNodeKey
    ).pipe(
      Effect.provide(
        Layer.fresh(KeystoreLive.layer).pipe(
          Layer.provideMerge(NodeMemory.stores({ disk })),
          Layer.provideMerge(kek(value)),
          Layer.provideMerge(parts)
        )
      ),
      Effect.scoped
    )
  // The operator does not know which KEK the snapshot needs.
  const [newest, first] = values
  yield* Effect.catchTag(restoreWith(newest!), "KekMismatch", () => restoreWith(first!))
  return yield* Effect.gen(function* () {
    yield* ready
    const after = yield* content
    if (after.join("\n") !== saved.before.join("\n"))
      return "the restored data differs from the saved data"
    const last = Math.max(0, ...after.map((line) => Number(line.split(" ").at(-1))))
    // A leader must register before it seals. For real clients, the node's front does this retry.
    const { revision } = yield* Effect.retry(put("after", "the restore"), {
      while: ({ _tag }) => _tag === "LeaderNotReady",
      schedule: Schedule.spaced(10),
      times: 1_000
    })
    return revision > last + 1e9 ? undefined : "a revision is reused"
  }).pipe(
    Effect.provide(memoryNode({ disk, seed, nodeName: "new", settings, kek: anyOf() })),
    Effect.scoped
  )
})
