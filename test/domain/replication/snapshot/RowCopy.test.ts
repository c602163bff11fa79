/** SPEC §18: a copy of the state seals the older rows, and members agree whether or not they have copied. */
import * as Result from "effect/Result"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { Counters } from "../../../../src/domain/base/telemetry/Counters.ts"
import * as Envelope from "../../../../src/domain/encryption/Envelope.ts"
import type { KeyId, LogIndex, Term } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import { Applier } from "../../../../src/domain/replication/apply/Applier.ts"
import * as ReplicatedState from "../../../../src/domain/replication/apply/ReplicatedState.ts"
import * as SealedValueStore from "../../../../src/domain/replication/apply/SealedValueStore.ts"
import { PageDigests } from "../../../../src/domain/replication/integrity/PageDigests.ts"
import * as RowCheck from "../../../../src/domain/replication/integrity/RowCheck.ts"
import * as Payload from "../../../../src/domain/replication/log/Payload.ts"
import * as ProposalEnvelope from "../../../../src/domain/replication/log/ProposalEnvelope.ts"
import type { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import * as CopyCheck from "../../../../src/domain/replication/snapshot/CopyCheck.ts"
import * as RowCopy from "../../../../src/domain/replication/snapshot/RowCopy.ts"
import type { Row, Table } from "../../../../src/domain/storage/StateTransaction.ts"
import * as KvCommand from "../../../../src/domain/store/kv/Command.ts"
import * as KvMachine from "../../../../src/domain/store/kv/KvMachine.ts"
import * as Value from "../../../../src/domain/store/kv/Value.ts"
import * as SessionRecord from "../../../../src/domain/store/session/SessionRecord.ts"
import * as StoredResults from "../../../../src/domain/store/session/StoredResults.ts"
import * as HistoryRecord from "../../../../src/domain/store/watch/HistoryRecord.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import {
  clusterId,
  dataKey,
  groupId,
  holding,
  raftKey,
  stateOnDisk,
  text
} from "../apply/Replica.ts"

const [earlier, ordered, later] = [21, 12, 17] as [KeyId, KeyId, KeyId]
const keys = holding(raftKey, ...[earlier, ordered, later].map((id) => dataKey(id, "storage")))
const wrapped = Buffer.alloc(61, 1)
const leaseId = "3".repeat(32)
const sessionOf = (number: number) => number.toString(16).padStart(32, "0") as SessionId

/** A replica without a log. It keeps a history, and has one lease. Mutable. */
class Member {
  readonly store = stateOnDisk().store
  applier: Applier

  constructor(level: number = Level.sealingCopies) {
    const state = ReplicatedState.initial({ groupId, clusterId })
    state.members = { ...state.members, level }
    this.store.transact((transaction) => state.save(transaction, undefined))
    this.applier = this.open()
    this.apply({ _tag: "KeepHistory", bytesMax: 1 << 24 })
    this.apply({ _tag: "GrantLease", leaseId, ttlMillis: 60_000 })
  }

  state() {
    return Result.getOrThrow(ReplicatedState.load(this.store.reader, groupId))!
  }

  private open(): Applier {
    const parts = { groupId, keys, machine: KvMachine, store: this.store, counters: new Counters() }
    return new Applier(
      { ...parts, logFormat: () => Level.newest, onCutOver: () => {} },
      this.state()
    )
  }

  apply(payload: object) {
    const body = Payload.encode(payload as Payload.Payload)
    const data = ProposalEnvelope.encode({ proposalId: 1n as never, body })
    const index = (this.applier.position.index + 1) as LogIndex
    const { failure, outcomes } = this.applier.apply([
      { index, term: 1 as Term, kind: "normal", data }
    ])
    expect(failure).toBeUndefined()
    return outcomes[0]!
  }

  request(command: object, session?: { sessionId: SessionId; sequence: number }) {
    const content = KvCommand.encode(command as KvCommand.Command)
    return this.apply({ _tag: "Requests", requests: [{ session, content }] })
  }

  encrypt(): void {
    const [storage, raft] = [earlier, raftKey.id].map((keyId) => ({ keyId, wrapped }))
    this.apply({ _tag: "Bootstrap", storage, raft, writers: [] })
    this.apply({ _tag: "EnableStorageEnvelope", storageKeyId: earlier })
  }

  rotate(keyId: KeyId): void {
    const replaces = this.applier.sidecar.active.storage
    this.apply({ _tag: "Rotate", purpose: "storage", replaces, keyId, wrapped })
  }

  order(): void {
    this.apply({ _tag: "ResealAll", keyId: this.applier.sidecar.active.storage, rowCount: 0 })
  }

  rows() {
    return RowCheck.tables.flatMap((table) =>
      this.store.reader.range(table, {}).map((row) => ({ table, ...row }))
    )
  }

  copyOf(lookup = keys): RowCopy.CopyOf {
    const state = this.state()
    return RowCopy.copyOf({ ...CopyCheck.readingOf(state, keys), keys: lookup }, state.resealing)
  }

  /** Replaces each row by its copy, and restarts, so that no session stays cached. */
  copy(): void {
    const copyOf = this.copyOf()
    const rows = this.rows().map((row) => ({ ...row, value: copyOf(row.table, row) }))
    this.store.transact((transaction) => {
      for (const { key, table, value } of rows) transaction.put(table, key, value)
    })
    this.applier = this.open()
  }

  /** What `check` compares. The first answer begins the notes. */
  pages() {
    return RowCheck.tables.map((table) => {
      const digests = new PageDigests()
      const request = { id: "", index: this.applier.position.index, table, from: new Uint8Array() }
      const answer = () =>
        digests.answer(request, this.store.reader, 0, { groupId, keys, counters: new Counters() })
      answer()
      return answer()!.page!
    })
  }
}

const txn = (...onSuccess: ReadonlyArray<object>) => ({
  _tag: "Txn",
  compares: [],
  onSuccess,
  onFailure: []
})

/** Leaves rows of every kind, in the session and under the keys of this stage. */
function write(member: Member, stage: number, seed: number): void {
  const { below } = seededNumbers(100 * seed + stage)
  const sessionId = sessionOf(stage)
  member.apply({ _tag: "OpenSession", sessionId })
  let sequence = 0
  const request = (command: object) => member.request(command, { sessionId, sequence: ++sequence })
  const put = (name: string, bytes = below(3) * below(3_000)) => ({
    _tag: "Put",
    key: text(`${stage}/${name}`),
    value: Buffer.alloc(bytes, 1 + below(255))
  })
  for (let count = 0; count < 6; count++) request(put(`${below(4)}`))
  request(put("empty", 0))
  request({ ...put("leased"), lease: leaseId })
  request(txn({ ...put("expiring"), _tag: "ExpiringPut", expiry: { expiresAt: 1 + below(1e9) } }))
  request(put("deleted", 100))
  request(txn({ _tag: "Get", key: text(`${stage}/deleted`) }))
  request({ _tag: "Delete", key: text(`${stage}/deleted`) })
}

/** Has rows in plaintext and under each key. The rewrite's key is no longer the active one. */
function filled(seed: number, afterOrder = (_: Member) => {}): Member {
  const member = new Member()
  write(member, 1, seed)
  member.encrypt()
  write(member, 2, seed)
  member.rotate(ordered)
  write(member, 3, seed)
  member.order()
  afterOrder(member)
  member.rotate(later)
  write(member, 4, seed)
  return member
}

type TableRow = Row & { readonly table: Table }

/** Returns the kind of a row that can be sealed, and its key, or 0 for plaintext. */
function sealingOf(row: TableRow): { kind: string; keyId: number } | undefined {
  const { key, table, value } = row
  const of = (kind: string, { bytes, isSealed }: Pick<Value.Value, "bytes" | "isSealed">) => ({
    kind,
    keyId: isSealed ? Envelope.keyIdOf(bytes) : 0
  })
  if (table === "sessions" && SessionRecord.isResult(key)) {
    const kind = SessionRecord.writeOf(key).sequence === 0 ? "gathered results" : "result"
    return of(kind, Result.getOrThrow(SessionRecord.decodeResult(groupId, row)))
  }
  if (table !== "kv" && (table !== "history" || HistoryRecord.isRemoval(value))) return undefined
  const stored = Result.getOrThrow(Value.decode(value))
  return of(
    `${table}${stored.lease ? " with lease" : ""}${stored.expiresAt ? " with deadline" : ""}`,
    stored
  )
}

const kinds = ["kv", "history"]
  .flatMap((table) => [table, `${table} with lease`, `${table} with deadline`])
  .concat("gathered results", "result")
const isDue = (row: TableRow) => [0, earlier].includes(sealingOf(row)?.keyId ?? -1)
const damage = (problem: string) =>
  expect.objectContaining({ _tag: "StateDamaged", detail: expect.stringContaining(problem) })

describe.each([1, 2, 3, 4, 5])("a copy after a rewrite (seed %i)", (seed) => {
  it("seals every kind of older row under the rewrite's key, and keeps the bytes of all other rows", () => {
    const member = filled(seed)
    const before = member.rows()
    expect(
      new Set(
        before.flatMap((row) => sealingOf(row) ?? []).map(({ keyId, kind }) => `${kind} ${keyId}`)
      )
    ).toEqual(
      new Set(
        kinds.flatMap((kind) => [0, earlier, ordered, later].map((keyId) => `${kind} ${keyId}`))
      )
    )
    member.copy()
    const after = member.rows()
    expect(after.map(sealingOf)).toEqual(
      before.map((row) => (isDue(row) ? { ...sealingOf(row), keyId: ordered } : sealingOf(row)))
    )
    expect(after.filter((_, at) => !isDue(before[at]!))).toEqual(
      before.filter((row) => !isDue(row))
    )
  })

  it("changes no read and no answer to a retry", () => {
    const [copied, other] = [filled(seed), filled(seed)]
    copied.copy()
    const answersOf = (member: Member) => {
      const page = member.applier.readRows({
        from: new Uint8Array(),
        until: undefined,
        limit: 99,
        bytesMax: 1 << 20
      })
      const retries = [1, 11].flatMap((sequence) =>
        [1, 2, 3, 4].map((stage) =>
          member.request(txn(), { sessionId: sessionOf(stage), sequence })
        )
      )
      return [page.rows.map(page.open), retries]
    }
    expect(answersOf(copied)).toEqual(answersOf(other))
  })

  it("gives the same bytes on every member, whenever and however often it copies", () => {
    const [early, late] = [filled(seed, (member) => member.copy()), filled(seed)]
    late.copy()
    expect(late.rows()).toEqual(early.rows())
    late.copy()
    expect(late.rows()).toEqual(early.rows())
  })

  it("leaves the digests that `check` compares equal to those of a member that has not copied", () => {
    const [copied, other] = [filled(seed), filled(seed)]
    copied.copy()
    expect(copied.pages()).toEqual(other.pages())
    expect(copied.pages().flatMap(({ digests }) => digests)).not.toContain("")
  })
})

describe("a copy", () => {
  it("seals nothing before the entry of a rewrite, even beside a rewrite in steps", () => {
    const member = new Member(Level.sealingCopies - 1)
    write(member, 1, 1)
    member.encrypt()
    const before = member.rows()
    member.copy()
    member.apply({ _tag: "BeginReseal", keyId: earlier })
    member.copy()
    expect(member.rows()).toEqual(before)
  })

  it("aborts at a damaged row, instead of sealing it", () => {
    const member = filled(1)
    const copyOf = member.copyOf()
    for (const row of member.rows()) {
      expect(() => copyOf(row.table, { ...row, damage: "value" } as never)).toThrow(
        damage("fails its check")
      )
      if (!sealingOf(row)?.keyId) continue
      const value = Buffer.from(row.value)
      value[value.length - 1]! ^= 1
      expect(() => copyOf(row.table, { ...row, value })).toThrow(damage("fails its check"))
    }
  })

  it("aborts if the rewrite's key is missing", () => {
    const member = filled(1)
    const copyOf = member.copyOf((keyId) => (keyId === ordered ? undefined : keys(keyId)))
    const row = member.rows().find(isDue)!
    expect(() => copyOf(row.table, row)).toThrow(damage(`missing data key ${ordered}`))
  })

  it("aborts if its ciphertext does not open", () => {
    const member = filled(1)
    const wrongKey = Object.assign(dataKey(99 as KeyId, "storage"), { id: ordered })
    // The first two lookups are the test for the key and the sealing. The third opens the result.
    for (const row of member.rows().filter(isDue)) {
      let count = 0
      const copyOf = member.copyOf((keyId) =>
        keyId === ordered && ++count <= 2 ? wrongKey : keys(keyId)
      )
      expect(() => copyOf(row.table, row)).toThrow(damage("did not survive its sealing"))
    }
  })

  it.each([
    ["value", { bytes: text("another value") }],
    ["deadline", { expiresAt: 1 }]
  ])(
    "aborts if its ciphertext opens, but with another %s",
    (_, { bytes, ...header }: { bytes?: Buffer; expiresAt?: number }) => {
      const member = filled(1)
      const copyOf = member.copyOf()
      const row = member
        .rows()
        .find((row) => isDue(row) && sealingOf(row)?.kind === "kv with deadline")!
      const { seal } = SealedValueStore
      const wrongSeal = vi
        .spyOn(SealedValueStore, "seal")
        .mockImplementation((place, value, reading) =>
          seal({ ...place, ...header }, bytes ?? value, reading)
        )
      onTestFinished(() => wrongSeal.mockRestore())
      expect(() => copyOf(row.table, row)).toThrow(damage("did not survive its sealing"))
    }
  )
})

describe("a session that is nearly full of results from before the encryption", () => {
  const sessionId = sessionOf(1)
  const get = txn({ _tag: "Get", key: text("k") })
  const session = ({ store }: Member) => StoredResults.sessionOf(store.reader, groupId, sessionId)!

  /** The session's 64 results fit as they were written, but not once they are sealed. */
  function nearlyFull(level: number): Member {
    const member = new Member(level)
    member.apply({ _tag: "OpenSession", sessionId })
    const put = (bytes: number) =>
      member.request({ _tag: "Put", key: text("k"), value: Buffer.alloc(bytes) })
    put(1_000)
    member.request(get, { sessionId, sequence: 1 })
    put(Limits.sessionResultBytesMax / 64 - (session(member).resultBytes - 1_000) - 4)
    for (let sequence = 2; sequence <= 65; sequence++) member.request(get, { sessionId, sequence })
    expect(session(member)).toMatchObject({ resultCount: 64, floor: 1 })
    member.encrypt()
    return member
  }

  const preparations = {
    "none is sealed": () => {
      const member = nearlyFull(Level.sealingCopies)
      member.order()
      return member
    },
    "a step of an earlier rewrite has sealed some": () => {
      const member = nearlyFull(Level.sealingCopies - 1)
      member.apply({ _tag: "BeginReseal", keyId: earlier })
      const sealedCount = () =>
        member.rows().filter((row) => row.table === "sessions" && sealingOf(row)?.keyId).length
      while (sealedCount() === 0)
        member.apply({ _tag: "Reseal", keyId: earlier, rowsMax: 30, bytesMax: 1 << 20 })
      expect(sealedCount()).toBeLessThan(64)
      // An entry without a write loads the session into the cache, with the sizes of this level.
      member.request(get, { sessionId, sequence: 65 })
      member.apply({ _tag: "RaiseLevel", level: Level.sealingCopies, pins: new Map() })
      return member
    }
  }

  it.each(Object.entries(preparations))(
    "drops the same results on a member that has copied and on one that has not, if %s",
    (_, prepare) => {
      const [copied, other] = [prepare(), prepare()]
      copied.copy()
      const small = { _tag: "Delete", key: text("absent") }
      for (let sequence = 66; sequence < 136; sequence++) {
        for (const member of [copied, other])
          member.request(sequence === 66 ? small : get, { sessionId, sequence })
        expect(session(copied)).toEqual(session(other))
        if (sequence === 66) expect(session(copied).floor).toBe(1)
      }
      const sizes = StoredResults.rowsOf(copied.store.reader, { sessionId, floor: 0 }).map(
        ({ value }) => value.length
      )
      expect(session(copied).resultBytes, "no old result has left a remainder").toBe(
        sizes.reduce((sum, size) => sum + size)
      )
    }
  )
})
