/** SPEC §6: a node does not run out of epochs, however briefly it leads. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Result from "effect/Result"
import * as TestClock from "effect/testing/TestClock"
import type { LocalEpoch } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as ReplicatedState from "../../../../src/domain/replication/apply/ReplicatedState.ts"
import * as LocalRecord from "../../../../src/domain/replication/log/LocalRecord.ts"
import { EncryptionAdmin, Kv, NodeName, Sealog } from "../../../../src/index.ts"
import { groupId } from "../../../../src/layers/node/Node.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { Keystore } from "../../../../src/services/encryption/Keystore.ts"
import type { NodeSettingsInput } from "../../../../src/services/node/NodeConfig.ts"
import { Applier } from "../../../../src/services/replication/Applier.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { MemoryDatabase, SharedLogMemory, SharedNode } from "../../../../src/shared.ts"
import { elected, founders, inTime, until } from "../../../support/FrontedCluster.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { kek, memoryNode } from "../../../support/MemoryNode.ts"
import { cutOver, enableStorage, put } from "../../../support/NodeCalls.ts"

const lastButOne = Limits.localEpochMax - 1

/** Sets the epoch for every raft DEK in a local record. */
function withEpoch(record: Uint8Array | undefined, epoch: number) {
  const local = Result.getOrThrow(LocalRecord.decode(groupId, record!))
  const epochs = new Map([...local.epochs.keys()].map((keyId) => [keyId, epoch as LocalEpoch]))
  return LocalRecord.encode({ ...local, epochs })
}

function onDisk(settings: NodeSettingsInput = {}) {
  const disk = new MemoryDisk()
  const options = { disk, nodeName: NodeName.make("n1"), beginSealed: true, settings }
  return {
    disk,
    node: Layer.provide(Sealog.layerKvMemory(options), kek()),
    setEpoch: (epoch: number) => {
      disk.local = withEpoch(disk.local, epoch)
    }
  }
}

function inDatabase() {
  const database = new MemoryDatabase()
  const log = SharedLogMemory.layer({ database, log: "log" })
  return {
    node: Layer.provide(SharedNode.layerKv({ sealing: "required" }), [log, kek()]),
    setEpoch: (epoch: number) => {
      const { records, ...rest } = database.read("log")
      const local = withEpoch(records.get("local"), epoch)
      database.write("log", { ...rest, records: new Map(records).set("local", local) })
    }
  }
}

const keyCount = EncryptionAdmin.useSync((admin) => admin.status().keys.length)

describe.each([
  ["on its own disk", onDisk],
  ["with its log in a database", inDatabase]
])("a sole voter %s", (_, make) => {
  it.effect("rotates the raft key before its start ends, if it takes the last epoch", () =>
    Effect.gen(function* () {
      const { node, setEpoch } = make()
      const open = Effect.provide(node)
      yield* open(Kv.put("a", "1"))
      setEpoch(lastButOne)
      expect(yield* open(keyCount)).toBe(3)
      expect(yield* open(Effect.andThen(Kv.put("a", "2"), keyCount))).toBe(3)
    })
  )
})

it.effect("a sole voter keeps a rotation with its last epoch through a power cut", () =>
  Effect.gen(function* () {
    const { disk, node, setEpoch } = onDisk()
    const open = Effect.provide(node)
    yield* open(Kv.put("a", "1"))
    setEpoch(lastButOne)
    yield* open(Effect.sync(() => disk.crash({ keptCommits: 0 })))
    expect(yield* open(Effect.andThen(Kv.put("a", "2"), keyCount))).toBe(3)
  })
)

it.effect("a sole voter that is stopped as soon as it leads rotates the raft key first", () =>
  Effect.gen(function* () {
    const { disk, node, setEpoch } = onDisk()
    yield* Effect.provide(Kv.put("a", "1"), node)
    setEpoch(lastButOne)
    const hasTakenEpoch = () =>
      [...Result.getOrThrow(LocalRecord.decode(groupId, disk.local!)).epochs.values()].includes(
        Limits.localEpochMax as LocalEpoch
      )
    disk.logWriteMillis = 100
    const failingStart = Effect.repeat(Effect.sleep(10), { until: hasTakenEpoch })
    yield* inTime(Effect.provide(failingStart, memoryNode({ disk })))
    disk.logWriteMillis = 0
    const afterReplay = Effect.gen(function* () {
      const engine = yield* RaftEngine
      yield* engine.replayed
      return [engine.candidacyRenounced(), (yield* Applier).sidecar.keys.length]
    })
    expect(yield* Effect.provide(afterReplay, memoryNode({ disk, seed: 2 }))).toEqual([
      undefined,
      3
    ])
  })
)

/** Three stopped members, each with one epoch left. */
const wornCluster = Effect.gen(function* () {
  const { at, cluster, leader, stop } = yield* elected()
  yield* inTime(at(leader, enableStorage))
  yield* inTime(at(leader, cutOver))
  yield* inTime(at(leader, put("a", "1")))
  const keyId = cluster.applier(leader).sidecar.active.raft
  for (const name of founders) {
    yield* stop(name)
    const disk = cluster.disk(name)
    const local = Result.getOrThrow(LocalRecord.decode(groupId, disk.local!))
    const epochs = new Map([[keyId, lastButOne as LocalEpoch]])
    disk.local = LocalRecord.encode({ ...local, epochs })
    disk.logWriteMillis = 100
  }
  const stopAll = Effect.forEach(founders, (name) => cluster.stop(name), { concurrency: 3 })
  yield* Effect.addFinalizer(() => inTime(stopAll))
  return { cluster, keyId }
})

describe("members whose epochs are running out", () => {
  it.effect("rotate the raft key before the leader answers, so a crash then does no harm", () =>
    Effect.gen(function* () {
      const { cluster, keyId } = yield* wornCluster
      yield* inTime(cluster.startAll())
      yield* until(() => cluster.readyLeader() !== undefined)
      expect(cluster.applier(cluster.readyLeader()!).sidecar.active.raft).not.toBe(keyId)
    })
  )

  it.effect("start and stop without a quorum", () =>
    Effect.gen(function* () {
      const { cluster } = yield* wornCluster
      yield* inTime(cluster.startAll())
      yield* inTime(Effect.forEach(founders, (name) => cluster.engine(name).replayed))
      yield* until(() => cluster.leader() !== undefined)
      const leader = cluster.leader()!
      const others = founders.filter((name) => name !== leader)
      yield* inTime(Effect.forEach(others, (name) => cluster.stop(name), { concurrency: 2 }))
      expect(cluster.readyLeader()).toBeUndefined()
      yield* inTime(cluster.stop(leader))
      expect(cluster.openNames).toEqual([])
    })
  )
})

/** Stores unused keys directly, which is much faster than rotations. The node must then be closed. */
const addKeysUpTo = Effect.fnUntraced(function* (count: number) {
  const engine = yield* RaftEngine
  yield* Effect.andThen(engine.replayed, engine.sealingReady)
  const store = yield* StateStore
  const { draw } = yield* Keystore
  const load = () => Result.getOrThrow(ReplicatedState.load(store.reader, groupId))!
  const state = load()
  const { clusterId, keys } = state.sidecar
  const taken = new Set(keys.map(({ id }) => id))
  const drawn = yield* Effect.replicateEffect(
    draw({ purpose: keys[0]!.purpose, clusterId, taken }),
    count - keys.length
  )
  const added = drawn.map(({ keyId: id, wrapped }) => ({ ...keys[0]!, id, wrapped }))
  const before = load()
  state.changeSidecar({ ...state.sidecar, keys: [...keys, ...added].sort((a, b) => a.id - b.id) })
  store.transact((transaction) => state.save(transaction, before))
  yield* store.flush
})

it.effect("near the limit of data keys, a node rotates for epochs but not by age, and serves", () =>
  Effect.gen(function* () {
    const lines = new LogLines()
    const { disk, node, setEpoch } = onDisk({ keyAgeMaxMillis: 1_000 })
    const open = Effect.provide(Layer.provide(node, Logger.layer([lines.logger])))
    const fillTo = (count: number) =>
      Effect.provide(addKeysUpTo(count), memoryNode({ disk, seed: count }))
    yield* open(keyCount)
    yield* fillTo(Limits.agedKeysMax)
    yield* TestClock.adjust(1_000)
    expect(yield* open(keyCount)).toBe(Limits.agedKeysMax)
    expect(JSON.stringify(lines.all)).toContain("cannot rotate the raft key by age")
    setEpoch(lastButOne)
    expect(yield* open(keyCount)).toBe(Limits.agedKeysMax + 1)

    yield* fillTo(Limits.dataKeysMax)
    setEpoch(lastButOne)
    yield* open(Kv.put("a", "2"))
    expect(lines.of("DekNotRotated")).toMatchObject([{ reason: expect.stringMatching(/retire/) }])
  })
)
