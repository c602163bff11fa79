/** SPEC §16: what a new cluster inherits from the old cluster, and what it does not. */
import * as Result from "effect/Result"
import { expect, it } from "vitest"
import type { WrappedKey } from "../../../../src/domain/encryption/SidecarState.ts"
import type {
  ClusterId,
  Incarnation,
  KeyId,
  LogIndex,
  NodeName,
  Pin
} from "../../../../src/domain/Ids.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import * as SnapshotState from "../../../../src/domain/replication/snapshot/SnapshotState.ts"
import { clusterId, groupId, stateAt } from "../../../support/SnapshotStates.ts"

const keyOf = (id: number, purpose: WrappedKey["purpose"], cluster: ClusterId): WrappedKey => ({
  ...{ id: id as KeyId, purpose, clusterId: cluster, wrapped: new Uint8Array(61).fill(id) },
  createdIndex: 3 as LogIndex
})
const other = "f".repeat(32) as ClusterId
const times = { nowMillis: 0 }
const member = {
  nodeName: "new" as NodeName,
  incarnation: "e".repeat(32) as Incarnation,
  address: undefined,
  pin: "ab".repeat(32) as Pin
}

it("a cluster restored from a snapshot keeps the old cluster's DEKs, applied index and term, but none of its members", () => {
  const old = stateAt(9, 2)
  const keys = [keyOf(5, "storage", clusterId), keyOf(6, "raft", clusterId)]
  const active = { storage: 5 as KeyId, raft: 6 as KeyId }
  old.sidecar = { ...old.sidecar, keys, active }
  const own = { storage: keyOf(7, "storage", other), raft: keyOf(4, "raft", other) }
  const begun = { clusterId: other, member, keys: own, level: Level.newest, times }
  const next = SnapshotState.begun(old, { ...begun, keepsAccess: false })

  expect(next.applied).toEqual({ index: 9, term: 2, revision: 9 + 1_000_000_000 })
  expect(next.sidecar).toMatchObject({ clusterId: other, active: { storage: 7, raft: 4 } })
  expect(next.sidecar.keys.map(({ id }) => id)).toEqual([4, 5, 6, 7])
  expect(next.members.byId.size).toBe(1)
  expect(next.members).toMatchObject({ level: Level.newest, nextMemberId: 2, clusterKeyId: 7 })
  expect(next.registry.writers).toEqual([])

  expect(next.members.access.size).toBe(0)
  const grant = { name: "app", role: "read", prefix: new Uint8Array(), pin: member.pin } as const
  old.members = { ...old.members, access: new Map([["app", grant]]), clusterKeyId: 5 as KeyId }
  const known = SnapshotState.begun(old, { ...begun, keepsAccess: true }).members
  expect(known).toMatchObject({ access: old.members.access, clusterKeyId: 5 })

  // The state can be read back from its rows in snapshot order.
  const rows = SnapshotState.rowsOf(next)
  const collected = new SnapshotState.SnapshotState()
  for (const row of rows) collected.add(row)
  const loaded = Result.getOrThrow(collected.load(groupId))
  expect(loaded?.members).toEqual(next.members)
  expect(loaded?.sidecar.keys.map(({ id }) => id)).toEqual([4, 5, 6, 7])
  expect(rows[0]?.table).toBe("applied")
})

it.each([
  { level: Level.fullRotation, finishedIndex: 0, after: { begunIndex: 10, finishedIndex: 0 } },
  { level: Level.fullRotation, finishedIndex: 5, after: { begunIndex: 5, finishedIndex: 5 } },
  { level: Level.automatic, finishedIndex: 5, after: undefined }
])(
  "a restore restarts a running rotation, and keeps its record if the level allows (level $level, finished at $finishedIndex)",
  ({ after, finishedIndex, level }) => {
    const old = stateAt(9, 2)
    old.members = { ...old.members, level }
    old.rotation = { begunIndex: 5 as LogIndex, finishedIndex: finishedIndex as LogIndex }
    const life = { clusterId: other, member, keys: undefined, level, keepsAccess: false, times }
    const collected = new SnapshotState.SnapshotState()
    for (const row of SnapshotState.rowsOf(SnapshotState.begun(old, life))) collected.add(row)
    expect(Result.getOrThrow(collected.load(groupId))!.rotation).toEqual(after)
  }
)

it.each([true, false])(
  "a restored cluster requires access files if the old cluster did, whether or not it keeps the old grants (keepsAccess: %s)",
  (keepsAccess) => {
    const grant = { name: "app", role: "read", prefix: new Uint8Array(), pin: member.pin } as const
    const access = new Map([["app", grant]])
    const life = { clusterId: other, member, keys: undefined, level: Level.newest, keepsAccess }
    const old = stateAt(9, 2)
    const { members } = old
    const isClosedAfter = (change: Partial<typeof members>): boolean => {
      old.members = { ...members, ...change }
      return SnapshotState.begun(old, { ...life, times }).members.isClosed
    }
    for (let level = Level.clientGrants; level <= Level.newest; level++) {
      expect(isClosedAfter({ level, access })).toBe(true)
      expect(isClosedAfter({ level })).toBe(false)
    }
    expect(isClosedAfter({ level: Level.accessStaysClosed, isClosed: true })).toBe(true)
  }
)

it.each([true, false])(
  "a restored cluster inherits whether the old cluster was encrypted from its start (isSealedFromStart: %s)",
  (isSealedFromStart) => {
    const old = stateAt(9, 2)
    old.members = { ...old.members, level: Level.accessStaysClosed, isSealedFromStart }
    const life = {
      clusterId: other,
      member,
      keys: undefined,
      level: Level.newest,
      keepsAccess: false
    }
    expect(SnapshotState.begun(old, { ...life, times }).members).toMatchObject({
      isSealedFromStart
    })
  }
)

it.each([
  ["drops a rewrite in steps that has not ended", 0, false],
  ["keeps a rewrite that has ended", 7, true]
])("a restored cluster %s", (_, endedIndex, isKept) => {
  const old = stateAt(9, 2)
  const indices = { begunIndex: 7, endedIndex, clearUntil: endedIndex }
  const next = { table: "kv", from: Buffer.from("a name") }
  old.resealing = { keyId: 5, ...indices, seenCount: 1, next } as never
  const life = { clusterId: other, member, keys: undefined, level: Level.automatic, times }
  const { resealing } = SnapshotState.begun(old, { ...life, keepsAccess: false })
  expect(resealing).toEqual(isKept ? old.resealing : undefined)
})
