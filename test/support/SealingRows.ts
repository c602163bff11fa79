/** The keys and rows that make a state file seal its names, for tests that run a store without a node. */
import { DataKey } from "../../src/domain/encryption/DataKey.ts"
import type { KeyLookup } from "../../src/domain/encryption/Envelope.ts"
import * as SidecarRecord from "../../src/domain/encryption/SidecarRecord.ts"
import type { ClusterId, GroupId, KeyId, LogIndex, Pin, Revision } from "../../src/domain/Ids.ts"
import type { Grant } from "../../src/domain/membership/grants/Access.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as Members from "../../src/domain/membership/members/Members.ts"
import * as MembersRecord from "../../src/domain/membership/members/MembersRecord.ts"
import type { Table } from "../../src/domain/storage/StateTransaction.ts"

export interface TableRow {
  readonly table: Table
  readonly key: Uint8Array
  readonly value: Uint8Array
}

export const groupId = 0 as GroupId
export const clusterId = "ab".repeat(16) as ClusterId

/** Returns a storage data key. Each of its bytes is its id, so `id` must be 1 to 255. */
export const dataKeyOf = (id: number): DataKey =>
  new DataKey({ id: id as KeyId, purpose: "storage", clusterId }, new Uint8Array(32).fill(id))

/** Returns a keystore that holds only these keys. */
export const keysOf =
  (...ids: ReadonlyArray<number>): KeyLookup =>
  (id) =>
    ids.includes(id) ? dataKeyOf(id) : undefined

const raftKeyId = 1_000 as KeyId

/** Returns the encryption state with this active storage key. Encryption began at `revision`. */
export function sidecarRow(keyId: number, revision = 0): TableRow {
  const active = { storage: keyId as KeyId, raft: raftKeyId }
  const value = SidecarRecord.encodeRecord(groupId, {
    clusterId,
    keys: (["storage", "raft"] as const).map((purpose) => {
      const wrapped = new Uint8Array(61)
      return { id: active[purpose], purpose, createdIndex: 1 as LogIndex, clusterId, wrapped }
    }),
    active,
    storageEnvelopeIndex: 2 as LogIndex,
    storageEnvelopeRevision: revision as Revision,
    raftEnvelopeCutoverIndex: 0 as LogIndex,
    rewrappedIndex: 0 as LogIndex
  })
  return { table: "sidecar", key: Buffer.of(0), value }
}

function membersRows(fields: Partial<Members.Members>): ReadonlyArray<TableRow> {
  const rows = MembersRecord.changed(groupId, Members.empty, { ...Members.empty, ...fields })
  return rows.map(({ key, value }) => ({ table: "members", key, value: value! }))
}

/** Returns the configuration of a cluster at this level. */
export const levelRow = (level: number): TableRow => membersRows({ level })[0]!

export function grantRow(name: string, prefix: Uint8Array): TableRow {
  const grant: Grant = { name, role: "write", prefix, pin: "cd".repeat(32) as Pin }
  return membersRows({ level: Level.sealedNames, access: new Map([[name, grant]]) }).at(-1)!
}

/** Returns the rows that make a file without keys seal its names under this data key. */
export const sealingRows = (keyId: number): ReadonlyArray<TableRow> => [
  sidecarRow(keyId),
  levelRow(Level.sealedNames)
]
