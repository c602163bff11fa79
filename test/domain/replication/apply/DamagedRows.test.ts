/** SPEC §11: an entry never depends on a damaged row, or on the format of the state file. */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import { Counters } from "../../../../src/domain/base/telemetry/Counters.ts"
import type {
  KeyId,
  LeaseId,
  LogIndex,
  MemberId,
  Revision,
  Term
} from "../../../../src/domain/Ids.ts"
import { Applier, type Parts } from "../../../../src/domain/replication/apply/Applier.ts"
import * as ReplicatedState from "../../../../src/domain/replication/apply/ReplicatedState.ts"
import * as Payload from "../../../../src/domain/replication/log/Payload.ts"
import * as ProposalEnvelope from "../../../../src/domain/replication/log/ProposalEnvelope.ts"
import * as KvCommand from "../../../../src/domain/store/kv/Command.ts"
import * as KvMachine from "../../../../src/domain/store/kv/KvMachine.ts"
import type { ValueStore } from "../../../../src/domain/store/machine/ValueStore.ts"
import * as HistoryRecord from "../../../../src/domain/store/watch/HistoryRecord.ts"
import * as LogEnvironmentMemory from "../../../../src/layers/storage/LogEnvironmentMemory.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import * as StateStoreMemory from "../../../../src/layers/storage/StateStoreMemory.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { flipInValue } from "../../../support/FlippedValue.ts"
import { groupId, levelRow } from "../../../support/SealingRows.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import { clusterId, dataKey, holding, raftKey, storageKey, text } from "./Replica.ts"

const newKey = dataKey(12 as KeyId, "storage")
const keys = holding(storageKey, raftKey, newKey)
const wrapped = Buffer.alloc(61, 1)
const key = text("a")
const halted = { _tag: "ApplyFailed", reason: expect.stringMatching(/^(value|record)Corrupted$/) }
/** A flip at `revision` leaves a header that can be decoded, and a flip at `header` does not. */
const places = { header: 1, revision: 7, body: -1 }

/** Returns a member whose state file has this format. Its calls return the entry's failure, if any. */
function member(format: number, { machine = KvMachine as Parts["machine"], memberCount = 3 } = {}) {
  const disk = new MemoryDisk()
  const store = Effect.runSync(
    Effect.provide(
      StateStore,
      Layer.provideMerge(
        StateStoreMemory.layer({ disk }),
        LogEnvironmentMemory.layer({ disk, groupId })
      )
    )
  )
  const level = format >= 3 ? 12 : 11
  store.unlock(keys)
  store.transact((transaction) => transaction.put("members", Buffer.of(0), levelRow(level).value))
  const state = ReplicatedState.initial({ groupId, clusterId })
  const byId = new Map(
    Array.from({ length: memberCount }, (_, id) => [id as MemberId, {} as never])
  )
  state.members = { ...state.members, byId, level }
  const parts = { groupId, keys, machine, store, counters: new Counters() }
  const applier = new Applier({ ...parts, logFormat: () => level, onCutOver: () => {} }, state)
  const apply = (payload: Payload.Payload) => {
    const data = ProposalEnvelope.encode({ proposalId: 1n as never, body: Payload.encode(payload) })
    const index = (applier.position.index + 1) as LogIndex
    return applier.apply([{ index, term: 1 as Term, kind: "normal", data }]).failure
  }
  const run = (command: Parameters<typeof KvCommand.encode>[0]) =>
    apply({
      _tag: "Requests",
      requests: [{ session: undefined, content: KvCommand.encode(command) }]
    })
  const encrypt = () => {
    const [storage, raft] = [
      { keyId: storageKey.id, wrapped },
      { keyId: raftKey.id, wrapped }
    ]
    apply({ _tag: "Bootstrap", storage, raft, writers: [] })
    apply({ _tag: "EnableStorageEnvelope", storageKeyId: storageKey.id })
  }
  if (format % 2 === 0) encrypt()
  expect([store.hasChecksums(), store.names() !== undefined]).toEqual([
    format >= 3,
    format % 2 === 0
  ])
  apply({ _tag: "KeepHistory", bytesMax: 65_536 })
  const put = (name = "a", bytes = 1) =>
    run({ _tag: "Put", key: text(name), value: Buffer.alloc(bytes) })
  return { applier, apply, disk, encrypt, put, run, store }
}

function damaged(format: number, at: number, options?: Parameters<typeof member>[1]) {
  const node = member(format, options)
  node.put()
  flipInValue(node.disk, key, { at })
  return node
}

describe.each([2, 3, 4])("with a damaged row in a state file of format version %i", (format) => {
  it("the node halts if a transaction compares a revision that has a flipped bit", () => {
    const compares = [
      { _tag: "Revision", key, operator: "equal", revision: 1 as Revision }
    ] as const
    const txn = { _tag: "Txn", compares, onSuccess: [], onFailure: [] } as const
    const { applier, run } = damaged(format, places.revision)
    expect(run(txn)).toMatchObject(halted)
    expect(() => applier.read(KvCommand.encode(txn))).toThrow(
      expect.objectContaining({ _tag: "ValueCorrupted" })
    )
  })

  it.each<[string, (store: ValueStore) => unknown]>([
    ["get", (store) => store.get(key)],
    ["revisionsOf", (store) => store.revisionsOf(key)],
    ["range", (store) => store.range({ from: key, until: undefined, limit: 9, bytesMax: 99 })],
    ["remove", (store) => store.remove(key)]
  ])(
    "the node halts if the state machine's call of %s reads the row, even if the state machine catches the error",
    (_, call) => {
      for (const replaces of [false, true]) {
        const apply = (request: Uint8Array, store: ValueStore) => {
          if (Result.isFailure(Result.try(() => call(store))) && replaces)
            throw new Error("its own")
          return store.revision === 0 ? KvMachine.apply(request, store) : request
        }
        const { applier, put } = damaged(format, places.header, {
          machine: { ...KvMachine, apply }
        })
        expect(applier.revision).toBe(1)
        expect(put("z")).toMatchObject(halted)
        expect(applier.revision).toBe(1)
      }
    }
  )
})

describe.each([1, 2, 3, 4])("with a damaged row in a state file of format version %i", (format) => {
  it("a key can still be overwritten or deleted if its value is damaged but the row's header is intact", () => {
    for (const command of [
      { _tag: "Put", key, value: key },
      { _tag: "Delete", key }
    ] as const) {
      const get = { _tag: "Get", key } as const
      const { applier, run } = damaged(format, places.body)
      expect([run(command), run(get)]).toEqual([undefined, undefined])
      const undamaged = member(format)
      undamaged.put()
      undamaged.run(command)
      const request = KvCommand.encode(get)
      expect(applier.read(request)).toEqual(undamaged.applier.read(request))
    }
  })

  it("deleting a key whose row header is damaged halts the node, unless the node is the only member", () => {
    expect(damaged(format, places.header).run({ _tag: "Delete", key })).toMatchObject(halted)
    const { run, store } = damaged(format, places.header, { memberCount: 1 })
    expect(run({ _tag: "Delete", key })).toBeUndefined()
    expect(store.reader.range("kv", {})).toEqual([])
  })

  it("the node halts if a lease ends and one of its keys has a damaged row header", () => {
    const { apply, disk, run } = member(format)
    const leaseId = "ab".repeat(16) as LeaseId
    apply({ _tag: "GrantLease", leaseId, ttlMillis: 60_000 })
    run({ _tag: "Put", key, value: key, lease: leaseId })
    flipInValue(disk, key, { at: places.header })
    expect(apply({ _tag: "EndLeases", leaseIds: [leaseId] })).toMatchObject(halted)
  })

  const trimmed = (at: number | undefined, memberCount = 3) => {
    const { applier, disk, put } = member(format, { memberCount })
    put("a", 40_000)
    const rowKey = HistoryRecord.rowKeyOf(1 as Revision, key)
    if (at !== undefined) flipInValue(disk, rowKey, { at, table: "history" })
    return { failure: put("b", 40_000) ?? put("c"), history: applier.history }
  }

  it("trimming the watch history succeeds if a trimmed row has a damaged value but an intact header", () => {
    expect(trimmed(places.body)).toEqual(trimmed(undefined))
    expect(trimmed(undefined).history?.since).toBe(2)
  })

  it.each([0, places.header, places.revision])(
    "trimming the watch history halts the node if byte %i of a row's header is damaged, unless the node is the only member",
    (at) => {
      expect(trimmed(at).failure).toMatchObject(halted)
      expect(trimmed(at, 1)).toMatchObject({ failure: undefined, history: { since: 3 } })
    }
  )
})

it.each([1, 2, 3, 4])(
  "re-encrypting values and trimming the history make the same progress with and without row checksums: seed %i",
  (seed) => {
    const progressOf = (format: number) => {
      const { below } = seededNumbers(seed)
      const { applier, apply, encrypt, put, store } = member(format)
      const write = () => expect(put(`k${below(60)}`, below(1_500))).toBeUndefined()
      for (let count = 0; count < 100; count++) write()
      if (format % 2 === 1) encrypt()
      const keyId = newKey.id
      apply({ _tag: "Rotate", purpose: "storage", replaces: storageKey.id, keyId, wrapped })
      apply({ _tag: "BeginReseal", keyId })
      const steps = Array.from({ length: 60 }, (_, step) => {
        apply({ _tag: "Reseal", keyId, rowsMax: 50, bytesMax: 1 + below(12_000) })
        if (step % 3 === 0) write()
        return [applier.resealing, applier.history]
      })
      expect(applier.resealing?.endedIndex).toBeGreaterThan(0)
      expect(applier.history?.since).toBeGreaterThan(1)
      return [steps, store.sizeOf("kv", "history")]
    }
    expect(progressOf(3)).toEqual(progressOf(1))
    expect(progressOf(4)).toEqual(progressOf(2))
  }
)
