/**
 * What a program sees of its node: whether it has halted, has replayed its log, and may become the leader.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Result from "effect/Result"
import { onTestFinished } from "vitest"
import type { GroupId, LocalEpoch, LogIndex } from "../../../src/domain/Ids.ts"
import { lmdbPageBytes } from "../../../src/domain/Limits.ts"
import * as EntryRecord from "../../../src/domain/replication/log/EntryRecord.ts"
import * as LocalRecord from "../../../src/domain/replication/log/LocalRecord.ts"
import * as Health from "../../../src/domain/server/api/Health.ts"
import {
  Cutover,
  EncryptionAdmin,
  KvStore,
  MemoryDisk,
  NodeName,
  NodeStatus,
  Replica,
  Sealog
} from "../../../src/index.ts"
import * as NodeConfigLive from "../../../src/layers/node/NodeConfigLive.ts"
import { kek } from "../../support/MemoryNode.ts"
import { text } from "../../support/NodeCalls.ts"

const cutOver = Effect.gen(function* () {
  yield* (yield* EncryptionAdmin).enableStorageEnvelope
  yield* (yield* Cutover).enableRaftEnvelope
  yield* (yield* KvStore).put(text("a"), text("1"))
})
const status = Effect.map(NodeStatus, (node) => node.read())

const provided = Layer.merge(kek(), Layer.succeed(References.MinimumLogLevel, "None"))
const nodeOn = (disk: MemoryDisk) =>
  Sealog.layerKvMemory({ disk, nodeName: NodeName.make("n1"), beginSealed: false }).pipe(
    Layer.provide(provided)
  )

describe("the status of a node", () => {
  it.effect("shows a full disk exactly while the smallest put fails", () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      const store = yield* KvStore
      expect(yield* status, "a node in memory has no disk").not.toHaveProperty("space")
      const outcomes = new Set<boolean>()
      for (let pageCount = 0; pageCount < 8; pageCount++) {
        disk.freeBytes = NodeConfigLive.defaults.freeBytesMin + pageCount * lmdbPageBytes
        const findings = Health.of({ members: [], statuses: [yield* status] })
        const isRefused = yield* Effect.isFailure(store.put(text("a"), text("1")))
        expect(findings.some(({ kind }) => kind === "diskFull")).toBe(isRefused)
        outcomes.add(isRefused)
      }
      expect(outcomes.size).toBe(2)
    }).pipe(Effect.provide(nodeOn(disk)))
  })

  it.effect(
    "shows the cause of the halt, and no leader, after a failed log write halts the node",
    () => {
      const disk = new MemoryDisk()
      return Effect.gen(function* () {
        const store = yield* KvStore
        const node = yield* NodeStatus
        yield* store.put(text("a"), text("1"))
        const before = node.read()
        expect(before).toMatchObject({ role: "Leader", leader: before.memberId })
        expect(before.keyCount).toBe(1)
        expect(before.stateBytes).toBeGreaterThan(0)
        expect(before).not.toHaveProperty("halted")

        disk.nextLogFault = new Error("EIO")
        expect(yield* Effect.flip(store.put(text("b"), text("1")))).toMatchObject({
          _tag: "NodeStopped"
        })
        const after = node.read()
        const failure = yield* Effect.flip(Effect.flatMap(Replica, ({ stopped }) => stopped))
        expect(after.halted).toEqual({ error: "LogWriteFailure", reason: failure.message })
        expect(after).toMatchObject({ role: "Follower", term: before.term })
        expect(after).not.toHaveProperty("leader")
      }).pipe(Effect.provide(nodeOn(disk)))
    }
  )

  it.effect("includes every acknowledged write right after a start, in memory", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      yield* Effect.provide(cutOver, nodeOn(disk))
      disk.crash({ keptCommits: 0 })
      const again = yield* Effect.provide(status, nodeOn(disk))
      expect(again).toMatchObject({ phase: 2, revision: 1, bootCount: 2, role: "Leader" })
      expect(again.appliedIndex).toBe(again.commitIndex)
    })
  )

  it.live("includes every acknowledged write right after a start, on LMDB", () =>
    Effect.gen(function* () {
      const directory = mkdtempSync(join(tmpdir(), "sealog-status-"))
      onTestFinished(() => rmSync(directory, { recursive: true }))
      const node = () =>
        Sealog.layerKv({ directory, nodeName: NodeName.make("n1"), beginSealed: false }).pipe(
          Layer.provide(provided)
        )
      yield* Effect.provide(cutOver, node())
      // Imitate a power loss before the first write of the state, so that the log is replayed.
      rmSync(join(directory, "state"), { recursive: true })
      expect(yield* Effect.provide(status, node())).toMatchObject({ phase: 2, revision: 1 })
    })
  )

  it.effect(
    "shows LocalEpochExhausted as the reason why the node may not lead, if its local epoch has reached the maximum",
    () =>
      Effect.gen(function* () {
        for (const hasCrashed of [false, true]) {
          const disk = new MemoryDisk()
          const admin = yield* Effect.provide(
            Effect.andThen(
              cutOver,
              Effect.map(EncryptionAdmin, (service) => service.status())
            ),
            nodeOn(disk)
          )
          const { id } = admin.keys.find(({ isActive, purpose }) => isActive && purpose === "raft")!
          const local = Result.getOrThrow(LocalRecord.decode(0 as GroupId, disk.local!))
          const epochs = new Map([[id, 0xffff as LocalEpoch]])
          disk.local = LocalRecord.encode({ ...local, epochs })
          if (hasCrashed) disk.crash({ keptCommits: 0 })
          expect(yield* Effect.provide(status, nodeOn(disk))).toMatchObject({
            phase: 2,
            role: "Follower",
            candidacyRenounced: "LocalEpochExhausted"
          })
        }
      })
  )

  it.effect("shows a halt that happens while the log is replayed", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      yield* Effect.provide(cutOver, nodeOn(disk))
      disk.crash({ keptCommits: 0 })
      const index = Math.max(...disk.entries.keys())
      const groupId = 0 as GroupId
      const entry = Result.getOrThrow(
        EntryRecord.decode(groupId, index as LogIndex, disk.entries.get(index as LogIndex)!)
      )
      const data = Buffer.from(entry.data)
      data[data.length - 1]! ^= 1
      disk.entries.set(entry.index, EntryRecord.encode(groupId, { ...entry, data }))
      const halted = { error: "RaftUnwrapFailed", index }
      expect(yield* Effect.provide(status, nodeOn(disk))).toMatchObject({ halted })
    })
  )
})
