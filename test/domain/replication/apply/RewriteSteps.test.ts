/** SPEC §18: the entries of a rewrite. Below level 13 they seal the state step by step, beside writes. */
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import { Counters } from "../../../../src/domain/base/telemetry/Counters.ts"
import * as Envelope from "../../../../src/domain/encryption/Envelope.ts"
import type { KeyId, LogIndex, Revision, Term } from "../../../../src/domain/Ids.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import { Applier } from "../../../../src/domain/replication/apply/Applier.ts"
import * as ReplicatedState from "../../../../src/domain/replication/apply/ReplicatedState.ts"
import * as Payload from "../../../../src/domain/replication/log/Payload.ts"
import * as ProposalEnvelope from "../../../../src/domain/replication/log/ProposalEnvelope.ts"
import type { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import * as RewriteRecord from "../../../../src/domain/storage/RewriteRecord.ts"
import * as KvCommand from "../../../../src/domain/store/kv/Command.ts"
import * as KvMachine from "../../../../src/domain/store/kv/KvMachine.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import * as Value from "../../../../src/domain/store/kv/Value.ts"
import * as SessionRecord from "../../../../src/domain/store/session/SessionRecord.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import { clusterId, dataKey, groupId, holding, stateOnDisk, text } from "./Replica.ts"

const [oldKey, newKey, raftKey] = [
  dataKey(11 as KeyId, "storage"),
  dataKey(12 as KeyId, "storage"),
  dataKey(13 as KeyId, "raft")
]
const wrapped = Buffer.alloc(61, 1)
const sessionId = "ab".repeat(16) as SessionId

/** Returns a replica that applies payloads in order. */
function replica(level = Level.sealingCopies - 1) {
  const { store } = stateOnDisk()
  const initial = ReplicatedState.initial({ groupId, clusterId })
  initial.members = { ...initial.members, level }
  let keys = holding(oldKey, newKey, raftKey)
  const applier = new Applier(
    {
      groupId,
      keys: (keyId) => keys(keyId),
      machine: KvMachine,
      store,
      counters: new Counters(),
      logFormat: () => Level.newest,
      onCutOver: () => {}
    },
    initial
  )
  let index = 0
  const apply = (payload: Payload.Payload) => {
    index += 1
    const data = ProposalEnvelope.encode({ proposalId: 1n as never, body: Payload.encode(payload) })
    const entry = { index: index as LogIndex, term: 1 as Term, kind: "normal" as const, data }
    const { failure, outcomes } = applier.apply([entry])
    expect(failure).toBeUndefined()
    return outcomes[0]!
  }
  const put = (key: string, value: string, sequence?: number) =>
    apply({
      _tag: "Requests",
      requests: [
        {
          session: sequence === undefined ? undefined : { sessionId, sequence },
          content: KvCommand.encode({ _tag: "Put", key: text(key), value: text(value) })
        }
      ]
    })
  const get = (key: string) => applier.read(KvCommand.encode({ _tag: "Get", key: text(key) }))
  /** Returns the id of the DEK that seals each value and result, or 0 for plaintext. */
  const keysInUse = () => {
    const values = store.reader.range("kv", {}).map(({ value }) => {
      const header = Value.decode(value)
      if (header._tag === "Failure") throw new Error("a damaged value")
      return header.success.isSealed ? Envelope.keyIdOf(header.success.bytes) : 0
    })
    const from = SessionRecord.resultsFrom
    const results = store.reader.range("sessions", { from }).map((row) => {
      const result = SessionRecord.decodeResult(groupId, row)
      if (result._tag === "Failure") throw new Error("a damaged result")
      return result.success.isSealed ? Envelope.keyIdOf(result.success.bytes) : 0
    })
    return new Set([...values, ...results])
  }
  /** Retires the old key and forgets it, as a node does. */
  const forgetOldKey = () => {
    apply({ _tag: "Retire", keyId: oldKey.id })
    keys = holding(newKey, raftKey)
  }
  return { applier, apply, forgetOldKey, get, keysInUse, put, store }
}

type Replica = ReturnType<typeof replica>

const encrypt = ({ apply }: Replica) => {
  const storage = { keyId: oldKey.id, wrapped }
  apply({ _tag: "Bootstrap", storage, raft: { keyId: raftKey.id, wrapped }, writers: [] })
  apply({ _tag: "EnableStorageEnvelope", storageKeyId: oldKey.id })
}
const rotate = ({ apply }: Replica) =>
  apply({ _tag: "Rotate", purpose: "storage", replaces: oldKey.id, keyId: newKey.id, wrapped })
const begin = ({ apply }: Replica, keyId: KeyId) => apply({ _tag: "BeginReseal", keyId })
const step = ({ apply }: Replica, keyId: KeyId, rowsMax = 7) =>
  apply({ _tag: "Reseal", keyId, rowsMax, bytesMax: 1 << 20 })

describe("a rewrite in steps, which re-encrypts the state under the active data key,", () => {
  it("leaves no stored value or write result in plaintext, and does not change what reads return", () => {
    const node = replica()
    node.apply({ _tag: "OpenSession", sessionId })
    for (let at = 0; at < 50; at++) node.put(`k${at}`, `v${at}`, at + 1)
    encrypt(node)
    for (let at = 40; at < 60; at++) node.put(`k${at}`, `w${at}`, at + 100)
    const before = Array.from({ length: 60 }, (_, at) => Buffer.from(node.get(`k${at}`)))
    expect(node.keysInUse()).toEqual(new Set([0, oldKey.id]))

    expect(begin(node, oldKey.id)).toMatchObject({ outcome: { _tag: "Applied" } })
    expect(begin(node, oldKey.id)).toMatchObject({ outcome: { _tag: "AlreadySo" } })
    const numbers = seededNumbers(3)
    let steps = 0
    while (node.applier.resealing?.endedIndex === 0) {
      step(node, oldKey.id)
      // Between the steps, writes land on both sides of the rewrite's position.
      const at = 60 + numbers.below(30)
      node.put(`k${at}`, "new")
      steps += 1
      expect(steps).toBeLessThan(100)
    }
    expect(node.keysInUse()).toEqual(new Set([oldKey.id]))
    for (const [at, value] of before.entries()) expect(node.get(`k${at}`)).toEqual(value)
    expect(step(node, oldKey.id)).toMatchObject({ outcome: { _tag: "Stale" } })
    // A repeated write returns its original result.
    const again = node.put("k3", "v3", 4)
    expect(again).toEqual(node.put("k3", "v3", 4))
    expect(node.get("k3")).toEqual(before[3])
  })

  it("rejects its remaining steps as Stale if the data key is rotated midway, and can begin again with the new data key", () => {
    const node = replica()
    for (let at = 0; at < 20; at++) node.put(`k${at}`, "v")
    encrypt(node)
    begin(node, oldKey.id)
    step(node, oldKey.id)
    rotate(node)
    expect(step(node, oldKey.id)).toMatchObject({ outcome: { _tag: "Stale" } })
    expect(step(node, newKey.id)).toMatchObject({ outcome: { _tag: "Stale" } })
    begin(node, newKey.id)
    for (let steps = 0; node.applier.resealing?.endedIndex === 0 && steps < 20; steps++) {
      step(node, newKey.id)
    }
    expect(node.keysInUse()).toEqual(new Set([newKey.id]))
  })

  it("keeps values readable and watchable after the old data key is removed", () => {
    const node = replica()
    encrypt(node)
    node.apply({ _tag: "KeepHistory", bytesMax: 1 << 20 })
    const from = (node.applier.revision + 1) as Revision
    for (let at = 0; at < 20; at++) node.put(`k${at}`, `v${at}`)
    rotate(node)
    begin(node, newKey.id)
    const all = { from: new Uint8Array(0), until: undefined, limit: 100, bytesMax: 1 << 20 }
    const page = node.applier.readRows(all)
    for (let steps = 0; node.applier.resealing?.endedIndex === 0 && steps < 20; steps++) {
      step(node, newKey.id)
    }
    node.forgetOldKey()
    const { sets } = node.applier.readChanges({ span: Span.only(text("k3")), from })
    expect(sets).toMatchObject([{ changes: [{ _tag: "Put", value: text("v3") }] }])
    // A page that was read before the key was retired can still be opened.
    expect(page.rows.map((row) => page.open(row).value)).toHaveLength(20)
  })

  it("does not change the recorded index at which the last plaintext was encrypted, if it runs again after a rotation", () => {
    const node = replica()
    node.put("a", "b")
    encrypt(node)
    begin(node, oldKey.id)
    for (let steps = 0; steps < 4; steps++) step(node, oldKey.id)
    const { clearUntil, endedIndex } = node.applier.resealing!
    expect([endedIndex > 0, clearUntil]).toEqual([true, endedIndex])
    rotate(node)
    begin(node, newKey.id)
    for (let steps = 0; steps < 4; steps++) step(node, newKey.id)
    expect(node.applier.resealing!.endedIndex).toBeGreaterThan(endedIndex)
    expect(node.applier.resealing!.clearUntil).toBe(clearUntil)
  })

  it("gives the same rows on every replica, even if one replica has a damaged row that needs no rewrite", () => {
    const [one, other] = [replica(), replica()]
    for (const node of [one, other]) {
      for (let at = 0; at < 30; at++) node.put(`k${at}`, "v".repeat(at))
      encrypt(node)
      rotate(node)
      for (let at = 0; at < 10; at++) node.put(`k${at}`, "new")
    }
    const damaged = text("k3")
    const row = Buffer.from(other.store.reader.get("kv", damaged)!)
    row[row.length - 1]! ^= 1
    other.store.transact((transaction) => transaction.put("kv", damaged, row))
    for (const node of [one, other]) {
      begin(node, newKey.id)
      for (let at = 0; at < 9; at++) step(node, newKey.id)
    }
    expect(other.applier.resealing).toEqual(one.applier.resealing)
    expect(one.applier.resealing?.endedIndex).toBeGreaterThan(0)
    const rows = (node: Replica) =>
      node.store.reader.range("kv", {}).filter(({ key }) => !damaged.equals(key))
    expect(rows(other)).toEqual(rows(one))
    expect(() => other.get("k3")).toThrow(/damaged|corrupt/i)
  })

  it("is refused if the cluster's level is too low, or the cluster is not encrypted", () => {
    const node = replica()
    expect(begin(node, oldKey.id)).toMatchObject({ outcome: { _tag: "Stale" } })
    encrypt(node)
    const early = replica(Level.rewrite - 1)
    encrypt(early)
    expect(begin(early, oldKey.id)).toMatchObject({ outcome: { _tag: "LevelTooLow" } })
  })

  it("keeps its progress when the state is loaded again", () => {
    const node = replica()
    node.put("a", "b")
    encrypt(node)
    begin(node, oldKey.id)
    step(node, oldKey.id)
    const loaded = ReplicatedState.load(node.store.reader, groupId)
    if (loaded._tag === "Failure") throw loaded.failure
    expect(loaded.success?.resealing).toEqual(node.applier.resealing)
    const record = RewriteRecord.encode(groupId, node.applier.resealing!)
    expect(RewriteRecord.decode(groupId, record)).toMatchObject({
      success: { keyId: oldKey.id, seenCount: 1, next: { table: "kv" } }
    })
  })
})

describe("a rewrite in one entry", () => {
  const order = ({ apply }: Replica, keyId: KeyId) =>
    apply({ _tag: "ResealAll", keyId, rowCount: 20 })
  const filled = (level: number) => {
    const node = replica(level)
    for (let at = 0; at < 20; at++) node.put(`k${at}`, "v")
    encrypt(node)
    return node
  }

  it("changes no row, and adds the rows to the key's count of seals once", () => {
    const node = filled(Level.sealingCopies)
    ;(node.applier as unknown as { state: ReplicatedState.ReplicatedState }).state.beginCounting()
    const { storage } = node.applier.seals!
    expect(order(node, oldKey.id)).toMatchObject({ outcome: { _tag: "Applied" } })
    const { index } = node.applier.position
    expect(order(node, oldKey.id)).toMatchObject({ outcome: { _tag: "AlreadySo" } })
    expect(node.keysInUse()).toEqual(new Set([0]))
    expect(ReplicatedState.load(node.store.reader, groupId)).toMatchObject({
      success: {
        resealing: { keyId: oldKey.id, begunIndex: index, endedIndex: index, clearUntil: index },
        seals: { storage: storage + 20 }
      }
    })
  })

  it("is refused below level 13 and for a replaced key, and keeps the index of the first rewrite", () => {
    expect(order(filled(Level.sealingCopies - 1), oldKey.id)).toMatchObject({
      outcome: { _tag: "LevelTooLow" }
    })
    const node = filled(Level.sealingCopies)
    order(node, oldKey.id)
    const { clearUntil } = node.applier.resealing!
    rotate(node)
    expect(order(node, oldKey.id)).toMatchObject({ outcome: { _tag: "Stale" } })
    order(node, newKey.id)
    const begunIndex = node.applier.position.index
    expect(node.applier.resealing).toMatchObject({ keyId: newKey.id, begunIndex, clearUntil })
  })

  it.each([oldKey.id, newKey.id])(
    "replaces a running rewrite in steps at the raise to level 13, under the active key %i",
    (keyId) => {
      const node = filled(Level.sealingCopies - 1)
      begin(node, oldKey.id)
      step(node, oldKey.id)
      if (keyId === newKey.id) rotate(node)
      expect(node.applier.resealing?.next.from).not.toHaveLength(0)
      node.apply({ _tag: "RaiseLevel", level: Level.sealingCopies, pins: new Map() })
      const { index } = node.applier.position
      const rows = node.store.reader.range("kv", {})
      expect(step(node, keyId)).toMatchObject({ outcome: { _tag: "Stale" } })
      expect(begin(node, keyId)).toMatchObject({ outcome: { _tag: "Stale" } })
      expect(node.store.reader.range("kv", {})).toEqual(rows)
      const loaded = Result.getOrThrow(ReplicatedState.load(node.store.reader, groupId))!.resealing
      expect(loaded).toMatchObject({
        keyId,
        begunIndex: index,
        endedIndex: index,
        clearUntil: index
      })
      expect(loaded?.next.from, "the cursor was a name").toHaveLength(0)
    }
  )

  it("does not replace a rewrite in steps that has ended before the raise", () => {
    const node = filled(Level.sealingCopies - 1)
    begin(node, oldKey.id)
    for (let steps = 0; steps < 9; steps++) step(node, oldKey.id)
    const { resealing } = node.applier
    node.apply({ _tag: "RaiseLevel", level: Level.sealingCopies, pins: new Map() })
    expect(node.applier.members.level).toBe(Level.sealingCopies)
    expect(node.applier.resealing).toEqual(resealing)
  })
})

describe("the counter of encryptions under the active storage DEK", () => {
  it("counts each encrypted value and stored write result once, and restarts at zero after a rotation", () => {
    const node = replica()
    expect(node.applier.seals).toBeUndefined()
    node.apply({ _tag: "OpenSession", sessionId })
    encrypt(node)
    // Start counting, as the entry that raises the level does. Nothing has been written yet.
    const state = (node.applier as unknown as { state: ReplicatedState.ReplicatedState }).state
    state.beginCounting()
    const { storage } = node.applier.seals!
    node.put("a", "1")
    node.put("b", "2", 1)
    node.put("b", "2", 1)
    expect(node.applier.seals, "two values and one result").toMatchObject({ storage: storage + 3 })
    const loaded = ReplicatedState.load(node.store.reader, groupId)
    expect(loaded).toMatchObject({ success: { seals: node.applier.seals } })
    rotate(node)
    expect(node.applier.seals).toMatchObject({ storage: 0 })
    node.put("c", "3")
    expect(node.applier.seals).toMatchObject({ storage: 1 })
  })
})
