/** SPEC §27: the entries of a purge. */
import { expect, it } from "vitest"
import { Counters } from "../../../../src/domain/base/telemetry/Counters.ts"
import type { LogIndex, Term } from "../../../../src/domain/Ids.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import { Applier } from "../../../../src/domain/replication/apply/Applier.ts"
import * as ReplicatedState from "../../../../src/domain/replication/apply/ReplicatedState.ts"
import * as Payload from "../../../../src/domain/replication/log/Payload.ts"
import * as ProposalEnvelope from "../../../../src/domain/replication/log/ProposalEnvelope.ts"
import type { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import * as KvCommand from "../../../../src/domain/store/kv/Command.ts"
import * as KvMachine from "../../../../src/domain/store/kv/KvMachine.ts"
import * as SessionRecord from "../../../../src/domain/store/session/SessionRecord.ts"
import {
  allKeys,
  clusterId,
  groupId,
  raftKeyId,
  stateOnDisk,
  storageKeyId,
  text
} from "./Replica.ts"

const sessionId = "ab".repeat(16) as SessionId
const wrapped = Buffer.alloc(61, 1)

function replica(level = Level.purge) {
  const { contents, store } = stateOnDisk()
  const initial = ReplicatedState.initial({ groupId, clusterId })
  initial.members = { ...initial.members, level }
  const parts = { groupId, keys: allKeys, machine: KvMachine, store, counters: new Counters() }
  const applier = new Applier({ ...parts, logFormat: () => level, onCutOver: () => {} }, initial)
  const apply = (payload: Payload.Payload) => {
    const data = ProposalEnvelope.encode({ proposalId: 1n as never, body: Payload.encode(payload) })
    const index = (applier.position.index + 1) as LogIndex
    const { failure, outcomes } = applier.apply([{ index, term: 1 as Term, kind: "normal", data }])
    expect(failure).toBeUndefined()
    return outcomes[0]!
  }
  const content = KvCommand.encode({ _tag: "Put", key: text("k"), value: text("v") })
  const put = (...sequences: ReadonlyArray<number>) =>
    apply({
      _tag: "Requests",
      requests: sequences.map((sequence) => ({ session: { sessionId, sequence }, content }))
    })
  const begin = (): LogIndex => {
    apply({ _tag: "BeginPurge", graceMillis: 0 })
    return applier.position.index
  }
  const encrypt = (): void => {
    apply({
      _tag: "Bootstrap",
      storage: { keyId: storageKeyId, wrapped },
      raft: { keyId: raftKeyId, wrapped },
      writers: []
    })
    apply({ _tag: "EnableStorageEnvelope", storageKeyId })
  }
  apply({ _tag: "OpenSession", sessionId })
  apply({ _tag: "KeepHistory", bytesMax: 1 << 23 })
  return { applier, apply, begin, contents, encrypt, put, store }
}

it("a purge drops a session's stored results up to a given write, refuses retries of those writes, and encrypts the remaining results", () => {
  const { applier, apply, begin, encrypt, put, store } = replica()
  put(1, 3)
  const begunIndex = begin()
  const writes = [applier.newestWrite(sessionId)!]
  const later = put(4)
  encrypt()
  apply({ _tag: "PurgeResults", begunIndex, writes })
  const key = SessionRecord.gatheredKey(sessionId)
  expect(
    SessionRecord.decodeResult(groupId, { key, value: store.reader.get("sessions", key)! })
  ).toMatchObject({ success: { isSealed: true } })
  expect(put(1, 2, 3)).toMatchObject({ results: Array(3).fill({ _tag: "SequenceForgotten" }) })
  expect([put(4), applier.revision]).toEqual([later, 3])
})

it("a purge deletes all earlier watch history, including the newest revision, with a limited number of rows per log entry", () => {
  const { applier, apply, begin, contents, put } = replica()
  put(...Array.from({ length: 1_500 }, (_, at) => at + 1))
  const begunIndex = begin()
  applier.rehearsePurge()
  apply({ _tag: "PurgeHistory", begunIndex })
  expect([applier.purge?.stage, contents().history.length]).toEqual(["history", 476])
  apply({ _tag: "PurgeHistory", begunIndex })
  expect(applier.purge).toMatchObject({ stage: "files", endedIndex: applier.position.index })
  expect(applier.history).toMatchObject({ bytes: 0, since: 1_501 })
  expect([contents().history, applier.feed.since]).toEqual([[], 1_501])
})

it("a purge keeps watch history written after it began, waits for a running re-encryption, and erases the key name in that re-encryption's cursor", () => {
  const { applier, apply, begin, contents, encrypt, put } = replica()
  put(1)
  encrypt()
  apply({ _tag: "BeginReseal", keyId: storageKeyId })
  const begunIndex = begin()
  put(2)
  while (applier.resealing?.endedIndex === 0) {
    apply({ _tag: "PurgeHistory", begunIndex })
    apply({ _tag: "Reseal", keyId: storageKeyId, rowsMax: 1, bytesMax: 1_000 })
  }
  expect(applier.purge?.stage).toBe("history")
  apply({ _tag: "PurgeHistory", begunIndex })
  expect([applier.resealing?.next.from.length, contents().history.length]).toEqual([0, 1])
})

it("a purge command is ignored if the cluster's level is too low, it belongs to an earlier purge, or it skips a stage", () => {
  const low = replica(Level.purge - 1)
  low.begin()
  expect(low.applier.purge).toBeUndefined()
  const { applier, apply, begin } = replica()
  const [earlier, begunIndex] = [begin(), begin()]
  apply({ _tag: "PurgeHistory", begunIndex: earlier })
  apply({ _tag: "FinishPurge", begunIndex })
  expect(applier.purge?.stage).toBe("results")
})

it("a purge command is ignored if the purge has already finished that command's stage", () => {
  const { applier, apply, begin, put } = replica()
  const result = put(1)
  const begunIndex = begin()
  apply({ _tag: "PurgeHistory", begunIndex })
  const { purge } = applier
  apply({ _tag: "PurgeResults", begunIndex, writes: [applier.newestWrite(sessionId)!] })
  apply({ _tag: "PurgeHistory", begunIndex })
  expect([put(1), applier.purge]).toEqual([result, purge])
})
