/** A small state on LMDB, and the entries of all kinds by which it lags behind its log. */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import { Counters } from "../../../../src/domain/base/telemetry/Counters.ts"
import * as Registration from "../../../../src/domain/encryption/Registration.ts"
import * as SidecarState from "../../../../src/domain/encryption/SidecarState.ts"
import type { KeyId, LogIndex, Term } from "../../../../src/domain/Ids.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import * as Members from "../../../../src/domain/membership/members/Members.ts"
import { Applier, type Parts } from "../../../../src/domain/replication/apply/Applier.ts"
import * as ReplicatedState from "../../../../src/domain/replication/apply/ReplicatedState.ts"
import * as Payload from "../../../../src/domain/replication/log/Payload.ts"
import * as ProposalEnvelope from "../../../../src/domain/replication/log/ProposalEnvelope.ts"
import type { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import type { Entry } from "../../../../src/domain/replication/raft/Entry.ts"
import * as MembershipChange from "../../../../src/domain/replication/raft/MembershipChange.ts"
import * as KvCommand from "../../../../src/domain/store/kv/Command.ts"
import * as KvMachine from "../../../../src/domain/store/kv/KvMachine.ts"
import * as LogEnvironmentMemory from "../../../../src/layers/storage/LogEnvironmentMemory.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import * as StateStoreLmdb from "../../../../src/layers/storage/StateStoreLmdb.ts"
import { DataDirectory } from "../../../../src/services/storage/DataDirectory.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import {
  clusterId,
  dataKey,
  groupId,
  holding,
  raftKey,
  storageKey,
  text
} from "../../../domain/replication/apply/Replica.ts"
import * as Encoders from "../../../support/Encoders.ts"

export interface Variant {
  readonly isEncrypted: boolean
  /** Rows have checksums from level 12 on. */
  readonly level: number
  readonly memberCount: number
}

const [secondKey, thirdKey] = [dataKey(12 as KeyId, "storage"), dataKey(13 as KeyId, "storage")]
export const keys = holding(storageKey, raftKey, secondKey, thirdKey)

export const withStore = <A>(
  path: string,
  use: (store: StateStore["Service"]) => Effect.Effect<A, Error>
) =>
  Effect.provide(
    StateStore.use(use),
    Layer.provide(StateStoreLmdb.layer({ groupId, mapSizeBytes: 2 ** 26 }), [
      Layer.succeed(DataDirectory, { path }),
      LogEnvironmentMemory.layer({ groupId, disk: new MemoryDisk() })
    ]),
    { local: true }
  )

/** Loads the state as a starting node does. */
export function applierOn(store: StateStore["Service"], more: Partial<Parts> = {}): Applier {
  store.unlock(keys)
  const loaded = Result.getOrThrow(ReplicatedState.load(store.reader, groupId))
  const state = loaded ?? ReplicatedState.initial({ groupId, clusterId })
  if (loaded === undefined) store.transact((transaction) => state.save(transaction, undefined))
  const parts = { groupId, keys, machine: KvMachine, store, counters: new Counters() }
  return new Applier(
    { ...parts, logFormat: () => Level.newest, onCutOver: () => {}, ...more },
    state
  )
}

const wrapped = Buffer.alloc(61, 1)
const id = <A>(digit: string, length = 32) => digit.repeat(length) as A
const sessions = { busy: "2", large: "4", idle: "6", empty: "8", late: "a", unknown: "5" } as const
const sessionOf = (name: keyof typeof sessions) => id<SessionId>(sessions[name])
const nodeOf = (number: number) => ({ nodeName: `n${number}`, incarnation: id(`${number}`) })

/** Appends entries to a log, and applies each at once. */
class Script {
  readonly entries: Array<Entry> = []
  readonly applier: Applier

  constructor(applier: Applier) {
    this.applier = applier
  }

  entry(kind: Entry["kind"], data: Uint8Array): void {
    const entry = {
      index: (this.applier.position.index + 1) as LogIndex,
      term: 1 as Term,
      kind,
      data
    }
    const { failure } = this.applier.apply([entry])
    if (failure !== undefined) throw failure
    this.entries.push(entry)
  }

  add(payload: object): void {
    const index = (this.applier.position.index + 1) as LogIndex
    const plain = Payload.encode(payload as Payload.Payload)
    const body = SidecarState.isEntrySealed(this.applier.sidecar, index)
      ? Encoders.sealEntry({ key: raftKey, groupId, term: 1 as Term, index }, plain)
      : plain
    this.entry("normal", ProposalEnvelope.encode({ proposalId: 1n as never, body }))
  }

  request(command: object, name?: keyof typeof sessions, sequence = 0): void {
    const content = KvCommand.encode(command as KvCommand.Command)
    const session = name && { sessionId: sessionOf(name), sequence }
    this.add({ _tag: "Requests", requests: [{ session, content }] })
  }

  put(key: string, name?: keyof typeof sessions, sequence = 0, lease?: string): void {
    const value = text(`${key} of write ${sequence} `.repeat(6))
    this.request({ _tag: "Put", key: text(key), value, lease }, name, sequence)
  }

  /** A result with a value in it is too large for the session's shared record. */
  txn(operation: object, name?: keyof typeof sessions, sequence = 0): void {
    const compares = [{ _tag: "Exists", key: text("a"), exists: true }]
    const onSuccess = [{ _tag: "Get", key: text("a") }, operation]
    this.request({ _tag: "Txn", compares, onSuccess, onFailure: [] }, name, sequence)
  }

  register(number: number, epoch: number): void {
    const registration = { ...nodeOf(number), keyId: raftKey.id, epoch, openingId: id(`${epoch}`) }
    this.entry("registration", Registration.encode(registration as never))
  }

  grant(name: string, digit: string): void {
    this.add({
      _tag: "GrantAccess",
      grant: { name, role: "write", prefix: text("p/"), pin: id(digit, 64) }
    })
  }

  encrypt(): void {
    this.add({ _tag: "EnableStorageEnvelope", storageKeyId: storageKey.id })
    this.add({ _tag: "EnableRaftEnvelope", raftKeyId: raftKey.id })
  }

  beginRewrite(keyId: KeyId): void {
    const replaces = this.applier.sidecar.active.storage
    this.add({ _tag: "Rotate", purpose: "storage", replaces, keyId, wrapped })
    this.add({ _tag: "BeginReseal", keyId })
  }

  rewriteStep(): void {
    this.add({
      _tag: "Reseal",
      keyId: this.applier.sidecar.active.storage,
      rowsMax: 3,
      bytesMax: 1 << 20
    })
  }

  purgeSteps(): void {
    const { begunIndex } = this.applier.purge ?? { begunIndex: 1 }
    const writes = [{ sessionId: sessionOf("large"), sequence: 1 }]
    this.add({ _tag: "PurgeResults", begunIndex, writes })
    this.add({ _tag: "PurgeHistory", begunIndex })
    this.add({ _tag: "FinishPurge", begunIndex })
  }
}

const expiring = (key: string, expiresAt: number) => ({
  _tag: "ExpiringPut",
  key: text(key),
  value: text(key),
  expiry: { expiresAt }
})

/** Fills an empty state, so that every table has each kind of row. */
export const fill = Effect.fnUntraced(function* (
  store: StateStore["Service"],
  { isEncrypted, level, memberCount }: Variant
) {
  const log = new Script(applierOn(store))
  const members = Array.from({ length: memberCount }, (_, at) => ({
    id: at + 1,
    ...nodeOf(at + 1)
  }))
  for (const change of Members.founding(members as never))
    log.entry("membership", MembershipChange.encode(change))
  const pins = new Map(members.map((member) => [member.id, id(`${member.id}`, 64)]))
  for (let next = Level.first + 1; next <= level; next++)
    log.add({ _tag: "RaiseLevel", level: next, pins })
  const [storage, raft] = [storageKey, raftKey].map((key) => ({ keyId: key.id, wrapped }))
  log.add({ _tag: "Bootstrap", storage, raft, writers: [nodeOf(1)] })
  if (isEncrypted) log.encrypt()
  // The first write of the file decides its format.
  yield* store.flush
  log.add({ _tag: "DateKeys", createdMillis: 1_000, keyIds: [storageKey.id] })
  log.add({ _tag: "KeepHistory", bytesMax: 65_536 })
  log.register(1, 2)
  log.register(2, 2)
  log.grant("first", "a")
  log.grant("second", "b")
  for (const name of ["busy", "large", "idle", "empty"] as const)
    log.add({ _tag: "OpenSession", sessionId: sessionOf(name) })
  for (const digit of "37") log.add({ _tag: "GrantLease", leaseId: id(digit), ttlMillis: 60_000 })
  log.put("a", "busy", 1)
  log.put("b", "busy", 2, id("3"))
  log.put("c", "idle", 1, id("7"))
  log.put("d", "large", 1)
  log.txn({ _tag: "Put", key: text("e"), value: text("e") }, "large", 2)
  log.txn({ _tag: "Delete", key: text("e") }, "idle", 2)
  if (level >= 12) log.txn(expiring("f", 5_000))
  if (level >= 12) log.add({ _tag: "BeginPurge", graceMillis: 0 })
  if (isEncrypted) log.beginRewrite(secondKey.id)
  if (isEncrypted) log.rewriteStep()
  yield* store.flush
})

/** Returns the entries that follow the filled state. */
export function tailOf(applier: Applier, { isEncrypted, level }: Variant): ReadonlyArray<Entry> {
  const log = new Script(applier)
  log.entry("noop", Buffer.of())
  log.put("a", "busy", 3)
  log.put("a", "busy", 1)
  log.txn({ _tag: "Put", key: text("e"), value: text("e") }, "large", 2)
  log.put("g", "large", 3)
  log.put("h", "unknown", 1)
  for (const name of ["empty", "late"] as const) {
    log.add({ _tag: "OpenSession", sessionId: sessionOf(name) })
    log.put(name, name, 1)
  }
  log.add({ _tag: "ExpireSessions", sessions: [applier.session(sessionOf("idle"))] })
  log.put("c", "idle", 3)
  log.put("d", undefined, 0, id("3"))
  for (const digit of "79") log.add({ _tag: "GrantLease", leaseId: id(digit), ttlMillis: 9_000 })
  log.add({ _tag: "RecordLeaseTimes", leases: [{ leaseId: id("7"), remainingMillis: 5_000 }] })
  log.add({ _tag: "EndLeases", leaseIds: [id("3")] })
  log.request({ _tag: "Delete", key: text("c") })
  if (level >= 12) log.add({ _tag: "Expire", deadlines: [{ key: text("f"), expiresAt: 5_000 }] })
  log.register(2, 1)
  log.register(3, 1)
  log.grant("first", "c")
  log.add({ _tag: "RevokeAccess", name: "second" })
  log.add({ _tag: "RenewClusterKey", keyId: storageKey.id })
  log.add({ _tag: "ClusterKeySeen", pin: id("a", 64), keyId: storageKey.id, day: 9 })
  log.add({ _tag: "DateKeys", createdMillis: 2_000, keyIds: [storageKey.id, raftKey.id] })
  if (isEncrypted) log.rewriteStep()
  else log.encrypt()
  log.beginRewrite(thirdKey.id)
  while (applier.resealing?.endedIndex === 0) log.rewriteStep()
  if (level >= 12) log.purgeSteps()
  log.add({ _tag: "RaiseRevision", atLeast: 1_000 })
  log.add({ _tag: "KeepHistory", bytesMax: 0 })
  log.add({ _tag: "Rewrap", keys: applier.sidecar.keys.map((key) => ({ keyId: key.id, wrapped })) })
  log.add({ _tag: "Retire", keyId: secondKey.id })
  log.add({ _tag: "OpenAccess" })
  const learner = { id: 9, ...nodeOf(9), pin: id("9", 64) }
  const steps = [{ action: "addLearner", member: 9 }] as never
  const change = Members.changeOf({ transition: "auto", steps }, [learner as never])
  log.entry("membership", MembershipChange.encode(change))
  return log.entries
}
