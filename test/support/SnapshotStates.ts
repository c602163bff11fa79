/** Replicated states for snapshot tests, with valid and consistent rows in every table. */
import * as Effect from "effect/Effect"
import {
  ClusterId,
  type GroupId,
  type Incarnation,
  type KeyId,
  type LogIndex,
  type MemberId,
  type NodeName,
  type Revision,
  type Term
} from "../../src/domain/Ids.ts"
import type * as Members from "../../src/domain/membership/members/Members.ts"
import * as ReplicatedState from "../../src/domain/replication/apply/ReplicatedState.ts"
import * as Membership from "../../src/domain/replication/raft/Membership.ts"
import { type StateReader, tables } from "../../src/domain/storage/StateTransaction.ts"
import * as Value from "../../src/domain/store/kv/Value.ts"
import * as SessionRecord from "../../src/domain/store/session/SessionRecord.ts"
import * as SnapshotSource from "../../src/layers/replication/engine/SnapshotSource.ts"
import { Keystore } from "../../src/services/encryption/Keystore.ts"
import { DamageMark } from "../../src/services/replication/DamageMark.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"

export const groupId = 0 as GroupId
export const clusterId = ClusterId.make("000102030405060708090a0b0c0d0e0f")
export const identity = { groupId, clusterId }

/** Returns a state with three voters at this applied index. */
export function stateAt(index: number, term: number): ReplicatedState.ReplicatedState {
  const state = ReplicatedState.initial(identity)
  state.applied = { index: index as LogIndex, term: term as Term, revision: index as Revision }
  const ids = [1, 2, 3].map((id) => id as MemberId)
  state.members = {
    configuration: Membership.make(ids),
    byId: new Map(ids.map((id) => [id, memberOf(id)])),
    nextMemberId: 4 as MemberId,
    level: 1,
    access: new Map(),
    isClosed: false,
    isSealedFromStart: false,
    clusterKeyId: 0 as KeyId
  } satisfies Members.Members
  return state
}

const memberOf = (id: MemberId) => ({
  id,
  nodeName: `n${id}` as NodeName,
  incarnation: id.toString(16).padStart(32, "0") as Incarnation,
  address: { host: "127.0.0.1", port: 7000 + id }
})

/** Stores the state and `count` values of `valueBytes` each, 64 values per commit. */
export const fill = Effect.fnUntraced(function* (
  state: ReplicatedState.ReplicatedState,
  { count, valueBytes }: { readonly count: number; readonly valueBytes: number }
) {
  const store = yield* StateStore
  for (let at = 0; at < count; at += 64) {
    yield* store.room
    store.transact((transaction) => {
      for (let key = at; key < Math.min(count, at + 64); key++) {
        transaction.put("kv", keyOf(key), valueOf(key, valueBytes))
      }
    })
  }
  store.transact((transaction) => {
    state.save(transaction, undefined)
    transaction.put("sessions", SessionRecord.countKey, SessionRecord.encodeCount(groupId, 0))
  })
  yield* store.flush
})

const keyOf = (key: number): Buffer => Buffer.from(`key-${String(key).padStart(9, "0")}`)

const valueOf = (key: number, bytes: number): Buffer =>
  Value.encode({
    isSealed: false,
    revision: 1 as Revision,
    createRevision: 1 as Revision,
    bytes: Buffer.alloc(Math.max(0, bytes - Value.headerBytes), `${key}/`)
  })

/** Opens a snapshot of a plaintext store that belongs to no node. */
export const openSource = SnapshotSource.open(groupId).pipe(
  Effect.provideService(Keystore, { get: () => undefined } as never),
  Effect.provideService(DamageMark, {
    current: () => undefined,
    reading: (read: unknown) => read
  } as never)
)

/** Every row of every table, in hexadecimal. */
export const contentOf = (reader: StateReader) =>
  tables.map((table) => [
    table,
    reader
      .range(table, {})
      .map(({ key, value }) => [
        Buffer.from(key).toString("hex"),
        Buffer.from(value).toString("hex")
      ])
  ])
