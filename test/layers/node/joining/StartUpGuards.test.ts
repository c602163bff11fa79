/**
 * SPEC §17: a node refuses to start on a state, keys or a directory that are not its own.
 * `test/e2e/StartUpGuards.test.ts` tests the same with real processes.
 */

import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import { RecordCorrupted } from "../../../../src/domain/base/bytes/Errors.ts"
import * as Endpoint from "../../../../src/domain/Endpoint.ts"
import type * as NamesRecord from "../../../../src/domain/encryption/names/NamesRecord.ts"
import * as SidecarRecord from "../../../../src/domain/encryption/SidecarRecord.ts"
import type { GroupId, LogIndex, Term } from "../../../../src/domain/Ids.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import * as AppliedRecord from "../../../../src/domain/replication/apply/AppliedRecord.ts"
import * as SnapshotPointer from "../../../../src/domain/replication/log/SnapshotPointer.ts"
import * as SnapshotPointerRecord from "../../../../src/domain/replication/log/SnapshotPointerRecord.ts"
import {
  type StateReader,
  type Table,
  tables
} from "../../../../src/domain/storage/StateTransaction.ts"
import * as KekSource from "../../../../src/layers/command/KekSource.ts"
import * as KekProviderNone from "../../../../src/layers/encryption/keys/KekProviderNone.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as NodeMemory from "../../../../src/layers/node/NodeMemory.ts"
import * as Serving from "../../../../src/layers/node/Serving.ts"
import * as ApplierLive from "../../../../src/layers/replication/engine/ApplierLive.ts"
import * as SidecarLive from "../../../../src/layers/replication/engine/SidecarLive.ts"
import * as NodeFront from "../../../../src/layers/server/forwarding/NodeFront.ts"
import { MemoryDisk, type MemoryState } from "../../../../src/layers/storage/MemoryDisk.ts"
import { Keystore } from "../../../../src/services/encryption/Keystore.ts"
import { LevelLimit } from "../../../../src/services/membership/LevelLimit.ts"
import { AppliedState } from "../../../../src/services/replication/AppliedState.ts"
import { Applier } from "../../../../src/services/replication/Applier.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { Rebuilds } from "../../../../src/services/replication/Rebuilds.ts"
import { StateCondition } from "../../../../src/services/storage/StateCondition.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { encrypted } from "../../../support/FlippedRows.ts"
import { inTime } from "../../../support/FrontedCluster.ts"
import { kek, type MemoryNodeOptions, memoryNode } from "../../../support/MemoryNode.ts"
import { cutOver, enableStorage, get, put, ready } from "../../../support/NodeCalls.ts"

const groupId = 0 as GroupId
const appliedKey = Buffer.from([0]).toString("latin1")

const index = (value: number) => value as LogIndex

/** Returns a disk on which a node has written a few entries, in the given phase. */
const usedDisk = ({ phase, seed = 1 }: { readonly phase: 0 | 1 | 2; readonly seed?: number }) =>
  Effect.gen(function* () {
    const disk = new MemoryDisk()
    yield* Effect.gen(function* () {
      yield* ready
      if (phase > 0) yield* enableStorage
      if (phase > 1) yield* cutOver
      yield* put("a", "1")
      yield* put("b", "2")
    }).pipe(Effect.provide(memoryNode({ disk, seed })))
    return disk
  })

const appliedOf = (disk: MemoryDisk) =>
  Result.getOrThrow(AppliedRecord.decode(groupId, disk.tables.applied.get(appliedKey)!))

/** Writes a row through the store, so that the row has the checksum that the node expects. */
const putRow = (table: Table, key: string, value: Uint8Array) =>
  StateStore.use((store) => {
    store.transact((transaction) => transaction.put(table, Buffer.from(key, "latin1"), value))
    return store.flush
  })

const onDisk = (disk: MemoryDisk) =>
  Effect.provide(Layer.provide(NodeMemory.stores({ disk }), NodeConfigLive.layer()))

const setApplied = (disk: MemoryDisk, value: number) => {
  const applied = { ...appliedOf(disk), index: index(value) }
  return putRow("applied", appliedKey, AppliedRecord.encode(groupId, applied)).pipe(onDisk(disk))
}

/** Gives the disk another state, and returns the state that it had. */
const replaceState = (disk: MemoryDisk, state: Partial<MemoryState>) => {
  const before = { ...disk.state }
  Object.assign(disk.state, state)
  return before
}

/** Returns everything on the disk except the node's local record. */
const contentOf = (disk: MemoryDisk) => ({
  entries: [...disk.entries].map(([at, record]) => [at, record.toString("hex")]),
  meta: [...disk.meta].map(([name, record]) => [name, record.toString("hex")]),
  tables: tables.map((table) => disk.state.storedTables[table].range({}))
})

const open = (options: MemoryNodeOptions) => Effect.void.pipe(Effect.provide(memoryNode(options)))

/**
 * Returns the error of a refused start. The message must say what to do. The start must write nothing, except
 * that the node that owns the disk may record the opening.
 */
const refusalOf = (options: MemoryNodeOptions) =>
  Effect.gen(function* () {
    const { disk } = options
    const before = contentOf(disk)
    const journaled = disk.journal.length
    const error = yield* Effect.flip(open(options))
    expect(contentOf(disk)).toEqual(before)
    const written = disk.journal
      .slice(journaled)
      .map((record) => (record.environment === "log" ? record.changes.operation : "state"))
    expect(["", "write local record"]).toContain(written.join())
    expect(disk.isOpen, "the disk is free again").toBe(false)
    expect(error.message).not.toMatch(/[\n]|\.\s|\.$/)
    return { error, written }
  })

/** Repeats the checks of the state inside an open node, so that a test can replace a service first. */
const reload = Effect.provide(
  Effect.asVoid(Applier),
  Layer.fresh(Layer.provide(ApplierLive.layer, SidecarLive.layer))
)

const inNode = <A, E, R>(disk: MemoryDisk, effect: Effect.Effect<A, E, R>) =>
  Effect.provide(Effect.andThen(ready, effect), memoryNode({ disk }))

const opensWith = (options: MemoryNodeOptions) =>
  Effect.gen(function* () {
    yield* ready
    expect(yield* get("b")).toBe("2")
  }).pipe(Effect.provide(memoryNode(options)))

describe("a node that checks its state against its log (SPEC §17)", () => {
  it.effect("refuses to start if the applied index is beyond the last log entry", () =>
    Effect.gen(function* () {
      const disk = yield* usedDisk({ phase: 0 })
      const { index: applied } = appliedOf(disk)
      yield* setApplied(disk, applied + 1)
      const { error } = yield* refusalOf({ disk })
      expect(error).toMatchObject({
        _tag: "AppliedIndexOutsideLog",
        appliedIndex: applied + 1,
        firstIndex: 1,
        lastIndex: applied
      })
      expect(error.message).toContain("replace this node if the cluster has other members")
      yield* setApplied(disk, applied)
      yield* opensWith({ disk })
    })
  )

  it.effect(
    "refuses to start if entries are missing between the applied index and the first log entry",
    () =>
      Effect.gen(function* () {
        const disk = yield* usedDisk({ phase: 0 })
        const { index: applied } = appliedOf(disk)
        const compactTo = (last: number) => {
          for (let at = 1; at <= last; at++) disk.entries.delete(at)
          const pointer = { ...SnapshotPointer.initial, index: index(last), term: 1 as Term }
          disk.meta.set("snapshotPointer", SnapshotPointerRecord.encode(groupId, pointer))
        }
        compactTo(2)
        yield* setApplied(disk, 1)
        const { error } = yield* refusalOf({ disk })
        expect(error).toMatchObject({
          _tag: "AppliedIndexOutsideLog",
          appliedIndex: 1,
          firstIndex: 3,
          lastIndex: applied
        })
        expect(error.message).toContain("replace this node if the cluster has other members")
        yield* setApplied(disk, applied)
        yield* opensWith({ disk })
      })
  )

  it.effect(
    "starts if the applied index is the log's last index, or lies just before its first entry",
    () =>
      Effect.gen(function* () {
        const disk = yield* usedDisk({ phase: 0 })
        const last = appliedOf(disk).index
        yield* open({ disk })
        disk.entries.delete(1)
        const pointer = { ...SnapshotPointer.initial, index: index(1), term: 1 as Term }
        disk.meta.set("snapshotPointer", SnapshotPointerRecord.encode(groupId, pointer))
        yield* setApplied(disk, 1)
        yield* Effect.gen(function* () {
          yield* ready
          expect((yield* Applier).position.index).toBeGreaterThan(last)
        }).pipe(Effect.provide(memoryNode({ disk })))
      })
  )

  it.effect("refuses to start if the state belongs to another cluster", () =>
    Effect.gen(function* () {
      const disk = yield* usedDisk({ phase: 0 })
      const other = yield* usedDisk({ phase: 0, seed: 2 })
      const own = replaceState(disk, other.state)
      const { error } = yield* refusalOf({ disk })
      expect(error).toMatchObject({ _tag: "DirectoryOfAnotherCluster" })
      expect(error.message).toContain("replace this node if the cluster has other members")
      replaceState(disk, own)
      yield* opensWith({ disk })
    })
  )

  it.effect(
    "refuses to start if the log's snapshot pointer and the state have different cutover indexes",
    () =>
      Effect.gen(function* () {
        const disk = yield* usedDisk({ phase: 2 })
        const { index: last, term } = appliedOf(disk)
        const pointTo = (cutover: number) => {
          const pointer = { ...SnapshotPointer.initial, index: last, term, cutover: index(cutover) }
          disk.meta.set("snapshotPointer", SnapshotPointerRecord.encode(groupId, pointer))
          disk.entries.clear()
        }
        const record = disk.tables.sidecar.get(appliedKey)!
        const sidecar = Result.getOrThrow(SidecarRecord.decodeRecord(groupId, record))
        const own = sidecar.raftEnvelopeCutoverIndex
        for (const cutover of [0, own - 1]) {
          pointTo(cutover)
          const { error } = yield* refusalOf({ disk })
          expect(error).toMatchObject({
            _tag: "EnvelopeCutoverDivergence",
            snapshotIndex: last,
            snapshotCutover: cutover,
            sidecarCutover: own,
            appliedIndex: last
          })
          expect(error.message).toContain("restore this node from its peers")
        }
        pointTo(own)
        yield* opensWith({ disk })
      })
  )

  it.effect(
    "fails with DirectoryOfAnotherCluster if the state both belongs to another cluster and has an applied index outside the log",
    () =>
      Effect.gen(function* () {
        const disk = yield* usedDisk({ phase: 0 })
        replaceState(disk, (yield* usedDisk({ phase: 1, seed: 2 })).state)
        yield* setApplied(disk, 999)
        const { error } = yield* refusalOf({ disk, kek: KekProviderNone.layer })
        expect(error).toMatchObject({ _tag: "DirectoryOfAnotherCluster" })
      })
  )
})

describe("a node that was never encrypted (SPEC §17)", () => {
  it.effect("refuses to start if its state holds an encrypted value", () =>
    Effect.gen(function* () {
      const disk = yield* usedDisk({ phase: 0 })
      const sealed = yield* usedDisk({ phase: 1 })
      yield* putRow("kv", "a", sealed.tables.kv.get("a")!).pipe(onDisk(disk))
      const error = yield* Effect.flip(open({ disk }))
      expect(error).toMatchObject({ _tag: "SealedStateNotEnabled", found: "value" })
    })
  )

  /** A walk over the state file is known to kill the process. */
  const withRiskyWalk = Effect.provideService(StateCondition, {
    failure: undefined,
    setAside: Effect.void,
    walkRisk: () => "proven" as const,
    scanning: (scan) => scan
  })

  const withDamagedValues = Effect.updateService(StateStore, (store) => ({
    ...store,
    reader: {
      get: (table, key) => store.reader.get(table, key),
      range: (table, options) => {
        if (table !== "kv") return store.reader.range(table, options)
        throw new RecordCorrupted({ record: "kv", groupId, reason: "inconsistent" })
      }
    } satisfies StateReader
  }))

  it.effect("does not look for encrypted values if that would kill the process", () =>
    Effect.gen(function* () {
      const disk = yield* usedDisk({ phase: 0 })
      const sealedValue = (yield* usedDisk({ phase: 1 })).tables.kv.get("a")!
      yield* inNode(
        disk,
        Effect.gen(function* () {
          yield* putRow("kv", "a", sealedValue)
          expect((yield* Effect.flip(reload))._tag).toBe("SealedStateNotEnabled")
          yield* withRiskyWalk(reload)
        })
      )
    })
  )

  it.effect("refuses to start if its state file is sealed, which needs no walk", () =>
    Effect.gen(function* () {
      const sealed = Effect.updateService(reload, StateStore, (store) => ({
        ...store,
        names: () => ({}) as NamesRecord.Head
      }))
      const error = yield* inNode(new MemoryDisk(), Effect.flip(withRiskyWalk(sealed)))
      expect(error).toMatchObject({ _tag: "SealedStateNotEnabled" })
    })
  )

  it.effect("starts with values that cannot be read only if no peer has a copy", () =>
    Effect.gen(function* () {
      yield* inNode(new MemoryDisk(), withDamagedValues(reload))
      const withPeers = Effect.updateService(withDamagedValues(reload), Rebuilds, (rebuilds) => ({
        ...rebuilds,
        obstacle: () => "tooSoon" as const
      }))
      const error = yield* inNode(new MemoryDisk(), Effect.flip(withPeers))
      expect(error).toMatchObject({ _tag: "DataDirectoryFailure", operation: "rebuild the state" })
    })
  )
})

describe("a node whose log has lost its hard state (SPEC §17)", () => {
  it.effect("does not start, because it could vote twice in a term", () =>
    Effect.gen(function* () {
      const disk = yield* usedDisk({ phase: 0 })
      disk.meta.delete("hardState")
      const { error } = yield* refusalOf({ disk })
      expect(error).toMatchObject({
        _tag: "RecordCorrupted",
        record: "hardState",
        reason: "missing"
      })
    })
  )
})

describe("a node that checks its KEK (SPEC §4, §17)", () => {
  it.effect.each([1, 2] as const)(
    "refuses to start with the wrong KEK in encryption phase %i",
    (phase) =>
      Effect.gen(function* () {
        const disk = yield* usedDisk({ phase })
        const { error } = yield* refusalOf({ disk, kek: kek(8) })
        expect(error).toMatchObject({ _tag: "KekMismatch", keyIds: { length: 2 } })
        expect(error.message).toContain("start the node with the KEK")
        yield* opensWith({ disk, seed: 2 })
      })
  )

  it.effect.each([1, 2] as const)(
    "refuses to start without a KEK in encryption phase %i",
    (phase) =>
      Effect.gen(function* () {
        const disk = yield* usedDisk({ phase })
        const { error } = yield* refusalOf({ disk, kek: KekProviderNone.layer })
        expect(error).toMatchObject({ _tag: "KekUnavailable", reason: "notConfigured" })
        expect(error.message).toContain("--kek-file")
        expect(error.message).toContain("start the node again")
        yield* opensWith({ disk, seed: 2 })
      })
  )

  it.effect("needs its keystore to keep the storage DEKs, but not yet the raft DEKs", () =>
    Effect.gen(function* () {
      const disk = yield* usedDisk({ phase: 1 })
      const losing = (purpose: string) =>
        Effect.updateService(reload, Keystore, (store) => ({
          ...store,
          get: (keyId) => (store.get(keyId)?.purpose === purpose ? undefined : store.get(keyId))
        }))
      const { message } = yield* inNode(disk, Effect.flip(losing("storage")))
      expect(message).toContain("the keystore does not return")
      yield* inNode(disk, losing("raft"))
    })
  )

  it.effect("opens a sealed state file with its DEKs at a restart", () =>
    Effect.gen(function* () {
      const { cluster, followers } = yield* encrypted(Level.sealedNames)
      const [name] = followers
      yield* inTime(
        cluster.on(
          name,
          StateStore.use(({ flush }) => flush)
        )
      )
      yield* inTime(Effect.andThen(cluster.stop(name), cluster.start(name)))
      const { names, reader } = Context.get(cluster.services(name), StateStore)
      expect([names() !== undefined, reader.range("kv", {}).length]).toEqual([true, 3])
    })
  )

  it.effect("starts without a KEK, or with any KEK, while nothing is encrypted (phase 0)", () =>
    Effect.gen(function* () {
      const disk = yield* usedDisk({ phase: 0 })
      yield* opensWith({ disk, kek: KekProviderNone.layer })
      yield* opensWith({ disk, kek: kek(9) })
    })
  )
})

describe("starting on another node's data directory (SPEC §3)", () => {
  it.effect(
    "fails with DirectoryOfAnotherNode if the node names differ, and writes nothing, not even the boot count",
    () =>
      Effect.gen(function* () {
        const disk = yield* usedDisk({ phase: 2 })
        const local = disk.local
        const { error, written } = yield* refusalOf({ disk, nodeName: "n2" })
        expect(error).toMatchObject({ _tag: "DirectoryOfAnotherNode", expected: "n2", found: "n1" })
        expect(error.message).toContain("start the node with the name")
        expect(written).toEqual([])
        expect(disk.local).toBe(local)
        yield* opensWith({ disk, seed: 2 })
      })
  )

  it.effect(
    "fails with DataDirectoryLocked if that node has the same name and is still running",
    () =>
      Effect.gen(function* () {
        const disk = yield* usedDisk({ phase: 0 })
        yield* Effect.gen(function* () {
          yield* ready
          const journaled = disk.journal.length
          const error = yield* Effect.flip(open({ disk, seed: 2 }))
          expect(error).toMatchObject({ _tag: "DataDirectoryLocked" })
          expect(error.message).toContain("start that node once")
          expect(disk.journal).toHaveLength(journaled)
          expect(yield* get("b"), "the first goes on").toBe("2")
        }).pipe(Effect.provide(memoryNode({ disk })))
      })
  )
})

describe("a node whose disk is read-only (SPEC §8)", () => {
  it.effect("fails to start with LogWriteFailure", () =>
    Effect.gen(function* () {
      const disk = yield* usedDisk({ phase: 2 })
      disk.nextLogFault = new Error("EROFS")
      const error = yield* Effect.flip(open({ disk, seed: 2 }))
      expect(error).toMatchObject({ _tag: "LogWriteFailure" })
      expect(error.message).toContain("check the disk")
      disk.nextLogFault = undefined
      yield* opensWith({ disk, seed: 2 })
    })
  )
})

/** `listenOf` opens no socket. */
describe("the address for clients (SPEC §17)", () => {
  const [everywhere, distant] = ["0.0.0.0:1", "192.0.2.1:1"]

  it.effect.each([
    ["", "", false, "accepted"],
    ["127.0.0.1:1", "", false, "accepted"],
    [distant, "", false, "noKek"],
    [distant, "", true, "accepted"],
    [everywhere, "", true, "everywhere"],
    [everywhere, distant, true, "accepted"]
  ] as const)(
    "%j, advertised as %j, with a KEK: %s, is judged as %s",
    ([listen, advertise, hasKek, verdict]) =>
      Effect.match(
        Serving.listenOf({
          listen: Endpoint.parse(listen),
          advertise: Endpoint.parse(advertise),
          hasKek
        }),
        {
          onSuccess: () => expect("accepted").toBe(verdict),
          onFailure: ({ reason }) => expect(reason).toBe(verdict)
        }
      )
  )
})

it.effect("a command accepts one KEK source, and refuses two or none (SPEC §17)", () =>
  Effect.gen(function* () {
    const one = {
      kekFile: "kek",
      kekVariable: undefined,
      kekCommand: undefined,
      kekPkcs11: undefined
    }
    yield* KekSource.layerOf(one)
    const refusal = yield* Effect.flip(KekSource.layerOf({ ...one, kekVariable: "KEK" }))
    expect(refusal._tag).toBe("TwoKekSources")
    const withoutSource = yield* Effect.flip(KekSource.load({ ...one, kekFile: undefined }))
    expect(withoutSource._tag).toBe("KekNotGiven")
  })
)

describe("a member that is about to serve clients (SPEC §17)", () => {
  const serve = Effect.fnUntraced(function* (listen: string, memberCount: number, level: number) {
    yield* ready
    const state = yield* AppliedState
    const own = [...state.members.byId.values()][0]!
    const byId = new Map(Array.from({ length: memberCount }, (_, at) => [own.id + at, own]))
    // The other members appear only once the log is replayed.
    const applied: AppliedState["Service"] = Object.create(state)
    const value = { ...state.members, byId, level }
    const replayed = Effect.sync(() => void Object.defineProperty(applied, "members", { value }))
    const options = { directory: undefined, advertise: undefined, listen: Endpoint.parse(listen) }
    return yield* Serving.start(options).pipe(
      Effect.provideService(AppliedState, applied),
      // A sole member would try to raise the level, which this state never shows.
      Effect.provideService(LevelLimit, level),
      Effect.updateService(RaftEngine, (engine) => ({ ...engine, replayed }))
    )
  }, Effect.scoped)

  it.live.each([
    ["0.0.0.0:0", 2, 1, { _tag: "ListenRefused", reason: "noKeys" }],
    ["0.0.0.0:0", 2, Level.memberPins, { bound: expect.stringMatching(/^0.0.0.0:[1-9]/) }],
    ["0.0.0.0:0", 1, 1, { bound: expect.stringMatching(/^0.0.0.0:[1-9]/) }],
    ["127.0.0.1:0", 2, 1, { bound: expect.stringMatching(/^127.0.0.1:[1-9]/) }],
    ["", 2, 1, { bound: undefined }]
  ] as const)(
    "refuses only a remote address in a cluster without pins: %j, %i members, level %i",
    ([listen, memberCount, level, expected]) =>
      serve(listen, memberCount, level).pipe(
        Effect.catchTag("ListenRefused", Effect.succeed),
        Effect.map((outcome) => expect(outcome).toMatchObject(expected)),
        Effect.provide(Layer.provideMerge(NodeFront.layer, memoryNode({ disk: new MemoryDisk() })))
      )
  )
})
