/**
 * SPEC §18, §6: online rotation of a DEK on one node. The tests cover the result, which keys seal what,
 * restarts, and repeated requests.
 */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { NodeName, type Term } from "../../../../src/domain/Ids.ts"
import * as KekProviderNone from "../../../../src/layers/encryption/keys/KekProviderNone.ts"
import * as Sealog from "../../../../src/layers/node/Sealog.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import {
  EncryptionAdmin,
  type RotateRequest
} from "../../../../src/services/encryption/EncryptionAdmin.ts"
import { QuiescenceBarrier } from "../../../../src/services/encryption/QuiescenceBarrier.ts"
import { Applier } from "../../../../src/services/replication/Applier.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { Coordinator } from "../../../../src/services/store/Coordinator.ts"
import { kek, memoryNode } from "../../../support/MemoryNode.ts"
import {
  cutOver,
  enableStorage,
  entriesOf,
  get,
  put,
  ready,
  status
} from "../../../support/NodeCalls.ts"

const rotate = (request: RotateRequest) =>
  Effect.flatMap(EncryptionAdmin, (admin) => admin.rotateDek(request))
const sealingReady = Effect.flatMap(RaftEngine, (engine) => engine.sealingReady)
const active = Effect.map(Applier, ({ sidecar }) => sidecar.active)
const purposes = ["storage", "raft"] as const

const phase1 = Effect.gen(function* () {
  yield* ready
  yield* enableStorage
  yield* sealingReady
})

/**
 * Returns the key ids of the raft envelopes above an index. The id follows the proposal id, version and flag.
 */
const sealedWith = (above: number) =>
  Effect.map(entriesOf, (entries) =>
    entries
      .filter(({ index, kind }) => kind === "normal" && index > above)
      .map(({ data }) => Buffer.from(data).readUInt32BE(9 + 2))
  )

describe("rotateDek", () => {
  for (const purpose of purposes) {
    it.effect(`makes a new ${purpose} key the active one, and keeps the old one`, () =>
      Effect.gen(function* () {
        yield* phase1
        const before = yield* active
        const done = yield* rotate({ purpose })
        const { keys } = yield* status
        expect(done).toMatchObject({ replacedKeyId: before[purpose], wasAlreadyRotated: false })
        expect(yield* active).toEqual({ ...before, [purpose]: done.keyId })
        const [entry] = (yield* entriesOf).filter(({ index }) => index === done.index)
        expect(entry?.kind).toBe("normal")
        const ofPurpose = keys.filter((each) => each.purpose === purpose)
        expect(ofPurpose).toHaveLength(2)
        expect(ofPurpose.find(({ id }) => id === done.keyId)).toMatchObject({
          isActive: true,
          createdIndex: done.index
        })
        expect(ofPurpose.find(({ id }) => id === before[purpose])?.isActive).toBe(false)
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
    )
  }

  it.effect(
    "after the cutover makes the node encrypt the following entries with the new DEK, and old and new data stay readable after a crash",
    () => {
      const disk = new MemoryDisk()
      return Effect.gen(function* () {
        const checked = yield* Effect.gen(function* () {
          yield* phase1
          yield* cutOver
          yield* put("before", "1")
          const { raft: old } = yield* active
          const raft = yield* rotate({ purpose: "raft" })
          yield* sealingReady
          const storage = yield* rotate({ purpose: "storage" })
          yield* put("after", "2")
          expect(yield* sealedWith(raft.index - 1)).toEqual([old, raft.keyId, raft.keyId])
          return { raft, storage }
        }).pipe(Effect.provide(memoryNode({ disk })))
        disk.crash({ keptCommits: 0 })
        yield* Effect.gen(function* () {
          yield* ready
          expect([yield* get("before"), yield* get("after")]).toEqual(["1", "2"])
          const { raft, storage } = checked
          expect(yield* active).toEqual({ raft: raft.keyId, storage: storage.keyId })
          yield* sealingReady
          yield* put("again", "3")
          expect((yield* sealedWith(storage.index)).at(-1)).toBe(raft.keyId)
        }).pipe(Effect.provide(memoryNode({ disk, seed: 2 })))
      })
    }
  )

  it.effect("rotates only once if it is called twice with the same old key id in `replaces`", () =>
    Effect.gen(function* () {
      yield* phase1
      for (const purpose of purposes) {
        const replaces = (yield* active)[purpose]
        const done = yield* rotate({ purpose, replaces })
        const before = yield* entriesOf
        const again = yield* rotate({ purpose, replaces })
        expect(again).toEqual({ ...done, wasAlreadyRotated: true })
        expect(yield* entriesOf, "nothing is proposed").toEqual(before)
      }
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect("rotates on every call that does not name the old key in `replaces`", () =>
    Effect.gen(function* () {
      yield* phase1
      const first = yield* rotate({ purpose: "storage" })
      const second = yield* rotate({ purpose: "storage" })
      expect(second.replacedKeyId).toBe(first.keyId)
      expect(second.index).toBeGreaterThan(first.index)
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect("rotates once for eight concurrent callers", () =>
    Effect.gen(function* () {
      yield* phase1
      const answers = yield* Effect.all(
        Array.from({ length: 8 }, () => rotate({ purpose: "raft" })),
        { concurrency: "unbounded" }
      )
      expect(new Set(answers.map(({ keyId }) => keyId)).size).toBe(1)
      expect(answers.filter(({ wasAlreadyRotated }) => !wasAlreadyRotated)).toHaveLength(1)
      expect((yield* status).keys).toHaveLength(3)
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect("is refused, and proposes nothing, if the cluster has no data keys yet", () =>
    Effect.gen(function* () {
      yield* ready
      const before = yield* entriesOf
      for (const purpose of purposes) {
        const refusal = yield* Effect.flip(rotate({ purpose }))
        expect(refusal).toMatchObject({ _tag: "EncryptionNotBootstrapped" })
        const admin = yield* EncryptionAdmin
        expect(yield* Effect.flip(admin.activeDek(purpose))).toMatchObject(refusal)
      }
      expect(yield* entriesOf).toEqual(before)
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk(), kek: KekProviderNone.layer })))
  )

  it.effect(
    "fails with DekUnknown if it is asked to rotate the raft DEK, but `replaces` names a storage DEK",
    () =>
      Effect.gen(function* () {
        yield* phase1
        const { storage } = yield* active
        const refusal = yield* Effect.flip(rotate({ purpose: "raft", replaces: storage }))
        expect(refusal).toMatchObject({ _tag: "DekUnknown", purpose: "raft", keyId: storage })
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect(
    "fails with CutoverInFlight for the raft DEK while the quiescence barrier is closed, but still rotates the storage DEK",
    () =>
      Effect.gen(function* () {
        yield* phase1
        const barrier = yield* QuiescenceBarrier
        barrier.close()
        const before = yield* active
        const refusal = yield* Effect.flip(rotate({ purpose: "raft" }))
        expect(refusal).toMatchObject({ _tag: "CutoverInFlight" })
        const done = yield* rotate({ purpose: "storage" })
        expect(yield* active).toEqual({ ...before, storage: done.keyId })
        barrier.open()
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect(
    "relies on the coordinator, which refuses an administrative command from another term with NotLeader",
    () =>
      Effect.gen(function* () {
        yield* phase1
        const before = yield* entriesOf
        const coordinator = yield* Coordinator
        const { term } = (yield* RaftEngine).status()
        const other = (term + 1) as Term
        const refusal = yield* Effect.flip(coordinator.administer(Buffer.of(5), { term: other }))
        expect(refusal).toMatchObject({ _tag: "NotLeader" })
        expect(yield* entriesOf).toEqual(before)
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect("fails with RotationOutcomeUnknown, naming the key, if the log write fails", () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      yield* phase1
      const before = yield* active
      disk.nextLogFault = new Error("EIO")
      const failure = yield* Effect.flip(rotate({ purpose: "storage" }))
      expect(failure).toMatchObject({
        _tag: "RotationOutcomeUnknown",
        purpose: "storage",
        replaces: before.storage
      })
      expect(yield* active).toEqual(before)
      const refusal = yield* Effect.flip(rotate({ purpose: "storage" }))
      expect(refusal, "of a node that has stopped nothing is proposed").toMatchObject({
        _tag: "NodeStopped"
      })
    }).pipe(Effect.provide(memoryNode({ disk })))
  })
})

/** Returns the services that embedders and RPC clients call, which retry temporary refusals. */
const front = (disk: MemoryDisk) =>
  Sealog.layerKvMemory({ disk, nodeName: NodeName.make("n1"), beginSealed: false }).pipe(
    Layer.provide(Layer.mergeAll(kek(), Logger.layer([])))
  )

describe("DEK rotations during concurrent writes", () => {
  it.live("fail no write and no rotation, and every value is readable after a restart", () => {
    const disk = new MemoryDisk()
    const keys = (writer: number) => Array.from({ length: 20 }, (_, at) => `w${writer}/${at}`)
    const everything = Array.from({ length: 6 }, (_, writer) => keys(writer))
    return Effect.gen(function* () {
      const rotated = yield* Effect.gen(function* () {
        yield* enableStorage
        yield* cutOver
        disk.logWriteMillis = 1
        const writers = everything.map((own) => Effect.forEach(own, (key) => put(key, key)))
        const rotations = Effect.forEach(
          Array.from({ length: 10 }, (_, at) => purposes[at % 2]!),
          (purpose) => rotate({ purpose })
        )
        const [done] = yield* Effect.all([rotations, ...writers], { concurrency: "unbounded" })
        return done
      }).pipe(Effect.provide(front(disk)))
      expect(rotated.every(({ wasAlreadyRotated }) => !wasAlreadyRotated)).toBe(true)
      disk.logWriteMillis = 0
      yield* Effect.gen(function* () {
        for (const key of everything.flat()) expect(yield* get(key)).toBe(key)
        expect((yield* status).keys).toHaveLength(2 + rotated.length)
      }).pipe(Effect.provide(front(disk)))
    })
  })
})
