/** SPEC §2, §4: tests the status, and that any number of requests enables the storage envelope only once. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Command from "../../../../src/domain/encryption/Command.ts"
import * as Payload from "../../../../src/domain/replication/log/Payload.ts"
import * as ProposalEnvelope from "../../../../src/domain/replication/log/ProposalEnvelope.ts"
import * as KekProviderNone from "../../../../src/layers/encryption/keys/KekProviderNone.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { KekProvider } from "../../../../src/services/encryption/KekProvider.ts"
import { Keystore } from "../../../../src/services/encryption/Keystore.ts"
import { Boot } from "../../../../src/services/node/Boot.ts"
import { Applier } from "../../../../src/services/replication/Applier.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { memoryNode } from "../../../support/MemoryNode.ts"
import {
  administer,
  cutOver,
  enableStorage,
  entriesOf,
  levelEntryCount,
  put,
  ready,
  status
} from "../../../support/NodeCalls.ts"

const sealingReady = Effect.flatMap(RaftEngine, (engine) => engine.sealingReady)

/** Returns the payloads of a plaintext log after its founding, in order. */
const payloadsOf = Effect.map(entriesOf, (entries) =>
  entries
    .filter(({ kind }) => kind === "normal")
    .slice(levelEntryCount)
    .map(({ data }) => Result.getOrThrow(Payload.decode(ProposalEnvelope.bodyOf(data)!)))
)

const tagsOf = Effect.map(payloadsOf, (payloads) => payloads.map(({ _tag }) => _tag))

const oneOfEach = ["Bootstrap", "EnableStorageEnvelope"]

describe("enableStorageEnvelope (SPEC §4)", () => {
  it.effect(
    "appends only one Bootstrap entry and one EnableStorageEnvelope entry if it is called twice",
    () =>
      Effect.gen(function* () {
        yield* ready
        const first = yield* enableStorage
        expect(first.wasAlreadyActive).toBe(false)
        expect(yield* enableStorage).toEqual({ index: first.index, wasAlreadyActive: true })
        expect(yield* tagsOf).toEqual(oneOfEach)
        expect((yield* Applier).sidecar.storageEnvelopeIndex).toBe(first.index)
        expect((yield* Applier).sidecar.keys.map(({ purpose }) => purpose).sort()).toEqual([
          "raft",
          "storage"
        ])
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect(
    "appends only one Bootstrap entry and one EnableStorageEnvelope entry for eight concurrent callers",
    () =>
      Effect.gen(function* () {
        yield* ready
        const answers = yield* Effect.all(
          Array.from({ length: 8 }, () => enableStorage),
          { concurrency: "unbounded" }
        )
        expect(new Set(answers.map(({ index }) => index)).size).toBe(1)
        expect(answers.filter(({ wasAlreadyActive }) => !wasAlreadyActive)).toHaveLength(1)
        expect(yield* tagsOf).toEqual(oneOfEach)
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect("proposes nothing if it is repeated after a restart", () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      const enabled = yield* Effect.andThen(ready, enableStorage).pipe(
        Effect.provide(memoryNode({ disk }))
      )
      disk.crash({ keptCommits: 0 })
      yield* Effect.gen(function* () {
        yield* ready
        expect(yield* enableStorage).toEqual({ index: enabled.index, wasAlreadyActive: true })
        expect(yield* tagsOf).toEqual(oneOfEach)
      }).pipe(Effect.provide(memoryNode({ disk, seed: 2 })))
    })
  })

  it.effect(
    "completes an earlier attempt that committed only the bootstrap entry, and keeps that entry's DEKs",
    () =>
      Effect.gen(function* () {
        yield* ready
        const { clusterId, nodeName, incarnation } = yield* Boot
        const keystore = yield* Keystore
        const storage = yield* keystore.draw({ purpose: "storage", clusterId, taken: new Set() })
        const taken = new Set([storage.keyId])
        const raft = yield* keystore.draw({ purpose: "raft", clusterId, taken })
        const writers = [{ nodeName, incarnation }]
        const bootstrap = Command.encode({ _tag: "Bootstrap", storage, raft, writers })
        yield* administer(bootstrap)
        expect((yield* enableStorage).wasAlreadyActive).toBe(false)
        expect(yield* tagsOf).toEqual(oneOfEach)
        expect(new Set((yield* status).keys.map(({ id }) => id))).toEqual(
          new Set([storage.keyId, raft.keyId])
        )
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect("fails with CapabilityCheckFailed without a KEK, and proposes nothing", () =>
    Effect.gen(function* () {
      yield* ready
      const before = yield* entriesOf
      const error = yield* Effect.flip(enableStorage)
      expect(error).toMatchObject({ _tag: "CapabilityCheckFailed", nodes: [{ nodeName: "n1" }] })
      expect(error.message).toContain("--kek-file")
      expect(yield* entriesOf).toEqual(before)
      expect(yield* status).toMatchObject({ phase: 0, hasKek: false, keys: [] })
      yield* put("a", "plain still works")
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk(), kek: KekProviderNone.layer })))
  )

  it.effect("reports KekMissing if the configured source returns no KEK", () =>
    Effect.gen(function* () {
      yield* ready
      const { nodes } = yield* Effect.flatMap(Effect.flip(enableStorage), (error) =>
        error._tag === "CapabilityCheckFailed" ? Effect.succeed(error) : Effect.fail(error)
      )
      expect(nodes).toEqual([{ nodeName: "n1", reason: { _tag: "KekMissing" } }])
    }).pipe(
      Effect.provide(
        memoryNode({
          disk: new MemoryDisk(),
          kek: Layer.succeed(KekProvider, { source: "a KMS", load: Effect.succeed(undefined) })
        })
      )
    )
  )

  it.effect("fails with NodeStopped and changes nothing if the log write fails", () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      yield* ready
      disk.nextLogFault = new Error("EIO")
      expect(yield* Effect.flip(enableStorage)).toMatchObject({ _tag: "NodeStopped" })
      expect(yield* status).toMatchObject({ phase: 0, keys: [], storageEnvelopeIndex: 0 })
    }).pipe(Effect.provide(memoryNode({ disk })))
  })
})

describe("the encryption status (SPEC §2)", () => {
  it.effect("shows phase 0 and no keys for a plaintext node", () =>
    Effect.gen(function* () {
      yield* ready
      const { incarnation } = yield* Boot
      expect(yield* status).toEqual({
        nodeName: "n1",
        memberId: 1,
        incarnation,
        appliedIndex: levelEntryCount + 2,
        phase: 0,
        hasKek: true,
        keys: [],
        storageEnvelopeIndex: 0,
        cutoverIndex: 0,
        isBarrierClosed: false,
        isWrapFlagSet: false
      })
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )

  it.effect(
    "shows the DEKs once values are encrypted (phase 1), and also the cutover index once the log is encrypted (phase 2)",
    () =>
      Effect.gen(function* () {
        yield* ready
        const { index } = yield* enableStorage
        yield* sealingReady
        const { position, sidecar } = yield* Applier
        const { active } = sidecar
        const bootstrap = (yield* entriesOf).filter(({ kind }) => kind === "normal")[
          levelEntryCount
        ]!
        const keyOf = (purpose: "storage" | "raft", appliedIndex: number) => ({
          id: active[purpose],
          purpose,
          isActive: true,
          createdIndex: bootstrap.index,
          ageEntries: appliedIndex - bootstrap.index,
          sealCount: 0
        })
        const keysAt = (appliedIndex: number) =>
          [keyOf("storage", appliedIndex), keyOf("raft", appliedIndex)].sort((a, b) => a.id - b.id)
        const sealedValues = {
          nodeName: "n1",
          memberId: 1,
          incarnation: (yield* Boot).incarnation,
          appliedIndex: position.index,
          phase: 1,
          hasKek: true,
          keys: keysAt(position.index),
          storageEnvelopeIndex: index,
          cutoverIndex: 0,
          isBarrierClosed: false,
          isWrapFlagSet: false,
          writerId: 1,
          localEpoch: 1,
          registeredEpoch: 1,
          // This is the node's KEK. All nodes share it until other KEKs are added.
          kek: {
            slots: [
              { name: "kek", kind: "node", publicKey: expect.stringMatching(/^[0-9a-f]{64}$/) }
            ],
            ...{ own: "kek", index: 0, isPast: true }
          },
          fingerprint: expect.stringMatching(/^[0-9a-f]{64}$/)
        }
        expect(yield* status).toEqual(sealedValues)
        const { cutoverIndex } = yield* cutOver
        expect(yield* status).toEqual({
          ...sealedValues,
          appliedIndex: cutoverIndex,
          phase: 2,
          keys: keysAt(cutoverIndex),
          cutoverIndex,
          barrierClosedMillis: 0,
          isWrapFlagSet: true,
          lastCutover: {
            term: (yield* RaftEngine).status().term,
            stepMillis: { gate: 0, registration: 0, drain: 0, append: 0, apply: 0 },
            ended: { end: "CutOver", barrierClosedMillis: 0 }
          }
        })
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
  )
})
