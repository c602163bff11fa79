/** SPEC §7: the applier's session cache always matches the state, however the state was changed. */
import { expect, it } from "vitest"
import { Counters } from "../../../../src/domain/base/telemetry/Counters.ts"
import type { KeyId, LogIndex, Term } from "../../../../src/domain/Ids.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import { Applier } from "../../../../src/domain/replication/apply/Applier.ts"
import * as ReplicatedState from "../../../../src/domain/replication/apply/ReplicatedState.ts"
import * as Payload from "../../../../src/domain/replication/log/Payload.ts"
import * as ProposalEnvelope from "../../../../src/domain/replication/log/ProposalEnvelope.ts"
import type { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import * as KvCommand from "../../../../src/domain/store/kv/Command.ts"
import * as KvMachine from "../../../../src/domain/store/kv/KvMachine.ts"
import * as SessionRecord from "../../../../src/domain/store/session/SessionRecord.ts"
import { clusterId, dataKey, groupId, holding, stateOnDisk, text } from "./Replica.ts"

const storage = dataKey(11 as KeyId, "storage")
const raft = dataKey(13 as KeyId, "raft")
const wrapped = Buffer.alloc(61, 1)
const sessionId = "ab".repeat(16) as SessionId

function replica({ level = Level.newest as number, keys = holding(storage, raft) } = {}) {
  const { store } = stateOnDisk()
  const initial = ReplicatedState.initial({ groupId, clusterId })
  initial.members = { ...initial.members, level }
  const parts = { groupId, keys, machine: KvMachine, store, counters: new Counters() }
  const applier = new Applier(
    { ...parts, logFormat: () => Level.newest, onCutOver: () => {} },
    initial
  )
  const apply = (...payloads: ReadonlyArray<Payload.Payload>) =>
    applier.apply(
      payloads.map((payload, at) => ({
        index: (applier.position.index + 1 + at) as LogIndex,
        term: 1 as Term,
        kind: "normal" as const,
        data: ProposalEnvelope.encode({ proposalId: 1n as never, body: Payload.encode(payload) })
      }))
    )
  apply({ _tag: "OpenSession", sessionId })
  return { applier, apply, store }
}

const put = (sequence: number): Payload.Payload => {
  const content = KvCommand.encode({ _tag: "Put", key: text("k"), value: text(`${sequence}`) })
  return { _tag: "Requests", requests: [{ session: { sessionId, sequence }, content }] }
}
const bootstrap: Payload.Payload = {
  _tag: "Bootstrap",
  storage: { keyId: storage.id, wrapped },
  raft: { keyId: raft.id, wrapped },
  writers: []
}

it("the session cache does not mistake a write for a duplicate if the first attempt to apply the write was rolled back", () => {
  const { apply, applier, store } = replica({ keys: holding() })
  const { missingKeys, outcomes } = apply(put(1), bootstrap)
  expect([outcomes.length, missingKeys.length > 0]).toEqual([1, true])
  expect(applier.revision).toBe(1)
  expect(store.reader.get("kv", text("k"))).toBeDefined()
})

it("a cached session is dropped if a restored snapshot does not contain it", () => {
  const { apply, applier, store } = replica()
  apply(put(1))
  store.transact((transaction) => {
    for (const { key } of transaction.range("sessions", {})) transaction.remove("sessions", key)
  })
  const state = ReplicatedState.initial({ groupId, clusterId })
  state.applied = { ...state.applied, index: 100 as LogIndex, term: 1 as Term }
  applier.restore(state)
  expect(apply(put(2)).outcomes).toMatchObject([{ results: [{ _tag: "SessionUnknown" }] }])
})

it("a session's recorded size equals the size of its stored write results after they are re-encrypted", () => {
  const { apply, store } = replica({ level: Level.packedResults - 1 })
  for (let sequence = 1; sequence <= 5; sequence++) apply(put(sequence))
  apply(bootstrap, { _tag: "EnableStorageEnvelope", storageKeyId: storage.id })
  apply({ _tag: "BeginReseal", keyId: storage.id })
  const step = { _tag: "Reseal", keyId: storage.id, rowsMax: 100, bytesMax: 1 << 20 } as const
  apply(put(6), step, step, step, step, put(7))
  const rows = store.reader.range("sessions", { from: SessionRecord.resultsFrom })
  const key = SessionRecord.sessionKey(sessionId)
  const session = SessionRecord.decodeSession(groupId, {
    key,
    value: store.reader.get("sessions", key)!
  })
  expect(session).toMatchObject({
    success: {
      resultCount: 7,
      resultBytes: rows.reduce((sum, { value }) => sum + value.length, 0)
    }
  })
})
