/** SPEC §18: `compact`, and the new files after the removal of a KEK. */
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import type { LogIndex } from "../../../src/domain/Ids.ts"
import { mebibyte } from "../../../src/domain/Limits.ts"
import {
  EncryptionAdmin,
  KekProvider,
  KeyEncryptionKey,
  Kv,
  Member,
  MemoryCluster,
  MemoryDisk,
  NodeName,
  NodeProcedures,
  NodeStatus,
  runProcedure,
  Sealog
} from "../../../src/index.ts"
import { Audit } from "../../../src/services/encryption/Audit.ts"
import { Scrub } from "../../../src/services/encryption/Scrub.ts"
import { inTime } from "../../support/FrontedCluster.ts"
import { kek, memoryNode } from "../../support/MemoryNode.ts"
import { cutOver, enableStorage, put, ready } from "../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"

const nodeName = NodeName.make("n1")
const quiet = Logger.layer([])
const compact = runProcedure(NodeProcedures.compact())
const steps = Effect.map(NodeStatus.status, ({ unfinished }) => unfinished?.map(({ step }) => step))

describe("the `compact` procedure", () => {
  it.live.each([false, true])(
    "shrinks the log and state files after large values are deleted; encrypted: %s",
    (beginSealed) =>
      Effect.flatMap(temporaryDirectory, (directory) =>
        Effect.gen(function* () {
          const keys = ["a", "b", "c", "d"]
          yield* Kv.put("kept", "1")
          for (const key of keys) yield* Kv.put(key, "x".repeat(mebibyte))
          yield* compact
          expect((yield* NodeStatus.status).dataBytes).toBeGreaterThan(4 * mebibyte)
          for (const key of keys)
            yield* Effect.andThen(Kv.put(key, "y".repeat(mebibyte)), Kv.delete(key))
          const {
            members: [member]
          } = yield* compact
          expect(member?.fileBytesBefore).toBeGreaterThan(8 * mebibyte)
          expect(member?.fileBytes).toBeLessThan(mebibyte)
          expect(yield* Kv.getText("kept")).toBe("1")
        }).pipe(
          Effect.provide(Sealog.layerKv({ directory, nodeName, beginSealed })),
          Effect.provide([kek(), quiet])
        )
      )
  )

  it.effect(
    "skips files already compacted through the requested log index, refuses a future index, and never reports unencrypted files as free of plaintext",
    () =>
      Effect.gen(function* () {
        yield* ready
        const { readiness, run } = yield* Scrub
        // A copy in phase 1 seals the names.
        for (const [stays, nextPhase] of [
          [["values", "names"], Effect.orDie(Effect.asVoid(enableStorage))],
          [["values"], Effect.orDie(Effect.asVoid(cutOver))]
        ] as const) {
          yield* put("a", "plaintext")
          const through = (yield* NodeStatus.status).appliedIndex
          expect(yield* run({ again: false, through })).toMatchObject({
            wasClean: false,
            logIndex: through + 1,
            stays
          })
          expect(yield* run({ again: false, through })).toMatchObject({ wasClean: true })
          expect(readiness().isClean).toBe(false)
          yield* nextPhase
        }
        expect(readiness().isClean).toBe(false)
        expect(yield* (yield* Audit).read).toMatchObject({
          logMayKeep: expect.any(String),
          stateMayKeep: expect.any(String)
        })
        expect(yield* Effect.flip(run({ again: false, through: 1e6 as LogIndex }))).toMatchObject({
          reason: "behind"
        })
      }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })), inTime)
  )
})

describe("the removal of a KEK", () => {
  const keyOf = (value: number) => new KeyEncryptionKey(Buffer.alloc(32, value))
  const addSlot = (value: number) =>
    EncryptionAdmin.use((admin) =>
      admin.addSlot({ name: `k${value}`, kind: "node", publicKey: keyOf(value).slotKey })
    )
  const rotation = () => {
    let current = 1
    return {
      source: Layer.succeed(KekProvider, {
        source: "test",
        load: Effect.sync(() => keyOf(current))
      }),
      change: runProcedure(NodeProcedures.changeKek({ name: "k2", kek: keyOf(2) }), (event) =>
        Effect.sync(() => {
          if (event._tag === "Step" && event.step === "removeSlots") current = 2
        })
      )
    }
  }

  it.live("leaves no copy of the removed KEK's public key (`slotKey`) in any LMDB file", () =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      const { change, source } = rotation()
      const hasSlot = () =>
        readdirSync(directory, { recursive: true, encoding: "utf8" })
          .filter((path) => path.endsWith("data.mdb"))
          .some((path) =>
            readFileSync(join(directory, path)).includes(Buffer.from(keyOf(1).slotKey, "hex"))
          )
      yield* Effect.gen(function* () {
        yield* Kv.put("a", "1")
        yield* addSlot(2)
        // This also brings the slots to the disk.
        yield* compact
        expect(hasSlot()).toBe(true)
        expect(yield* steps).toEqual([])
        expect(yield* change).not.toHaveProperty("uncompacted")
        expect(hasSlot()).toBe(false)
        yield* addSlot(3)
        expect(yield* steps).toEqual([])
      }).pipe(
        Effect.provide(Sealog.layerKv({ directory, nodeName, beginSealed: true })),
        Effect.provide([source, quiet])
      )
    })
  )

  it.effect(
    "is listed as unfinished, even after a restart, if the disk is too full to compact the files, until `compact` succeeds",
    () => {
      const { change, source } = rotation()
      const disk = new MemoryDisk()
      const onNode = Effect.provide(Sealog.layerKvMemory({ disk, nodeName, beginSealed: true }))
      return Effect.gen(function* () {
        yield* onNode(Kv.put("a", "1"))
        disk.freeBytes = 100 * mebibyte
        expect(yield* onNode(change)).toMatchObject({
          removed: ["kek"],
          uncompacted: { nodeNames: ["n1"] }
        })
        expect(yield* onNode(Effect.flip(compact))).toMatchObject({ _tag: "ScrubSpaceLow" })
        expect(yield* onNode(steps)).toEqual(["compact"])
        disk.freeBytes = 200 * mebibyte
        yield* onNode(compact)
        expect(yield* onNode(steps)).toEqual([])
      }).pipe(Effect.provide([source, quiet]), inTime)
    }
  )

  it.effect("reports only the member that lacks disk space as not yet compacted", () => {
    const { change, source } = rotation()
    return Effect.gen(function* () {
      const names = ["n1", "n2", "n3"]
      const cluster = new MemoryCluster(names)
      const disks = names.map((name) => cluster.disk(name))
      const members = yield* Effect.forEach(
        names,
        (name) =>
          Layer.build(
            Member.layerKvMemory({ cluster, nodeName: NodeName.make(name), beginSealed: false })
          ),
        { concurrency: "unbounded" }
      )
      yield* Effect.provide(runProcedure(NodeProcedures.encryptEverything()), members[0]!)
      const full = members.findIndex(
        (member) => Context.get(member, NodeStatus).read().role !== "Leader"
      )
      disks[full]!.freeBytes = 100 * mebibyte
      expect((yield* Effect.provide(change, members[0]!)).uncompacted?.nodeNames).toEqual([
        names[full]
      ])
      for (const [at, member] of members.entries())
        expect(yield* Effect.provide(steps, member)).toEqual(at === full ? ["compact"] : [])
    }).pipe(Effect.provide([source, quiet]), inTime)
  })
})
