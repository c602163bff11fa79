/**
 * Builds the initial state of a restored cluster from a snapshot's metadata (SPEC §16). The metadata consists
 * of the snapshot's small tables, so it excludes the stored keys and values. The metadata is collected row by
 * row while the snapshot is read.
 *
 * A restored cluster can never be mistaken for the old cluster, and never reuses a revision or the id of a
 * data key.
 * Proof: `SnapshotState.test.ts`, `test/e2e/Snapshot.test.ts`.
 */
import * as Result from "effect/Result"
import * as FullRotation from "../../encryption/FullRotation.ts"
import type { WrappedKey } from "../../encryption/SidecarState.ts"
import * as WriterRegistry from "../../encryption/WriterRegistry.ts"
import type { ClusterId, GroupId, KeyId, LogIndex, MemberId, Revision } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import * as Level from "../../membership/level/Level.ts"
import type { Member } from "../../membership/members/Member.ts"
import * as Members from "../../membership/members/Members.ts"
import type { StateReader, Table } from "../../storage/StateTransaction.ts"
import * as FirstRevision from "../../store/kv/FirstRevision.ts"
import * as ReplicatedState from "../apply/ReplicatedState.ts"
import * as Membership from "../raft/Membership.ts"
import { type TableRow, tablesInOrder } from "./SnapshotStream.ts"

/**
 * Returns true for the tables that grow with use. In a snapshot, these tables come after the small tables.
 */
export const isLarge = (table: Table): boolean =>
  tablesInOrder.indexOf(table) >= tablesInOrder.indexOf("sessions")

/** Collects the rows of a snapshot's metadata tables, for which `isLarge` returns false. Mutable. */
export class SnapshotState {
  private readonly rows = new Map<Table, Array<TableRow>>()
  private loaded: ReplicatedState.ReplicatedState | undefined

  /** Keeps the row, unless it belongs to a large table. */
  add(row: TableRow): void {
    if (isLarge(row.table)) return
    const tableRows = this.rows.get(row.table)
    if (tableRows === undefined) this.rows.set(row.table, [row])
    else tableRows.push(row)
  }

  /**
   * Builds the replicated state. Before you call this, pass every row of the metadata tables to `add`. The
   * metadata tables are those for which `isLarge` returns false.
   */
  load(
    groupId: GroupId
  ): Result.Result<ReplicatedState.ReplicatedState | undefined, ReplicatedState.LoadFailure> {
    if (this.loaded !== undefined) return Result.succeed(this.loaded)
    const rowsOf = (table: Table) => this.rows.get(table) ?? []
    const reader: StateReader = {
      get: (table, key) => rowsOf(table).find((row) => Buffer.compare(row.key, key) === 0)?.value,
      range: rowsOf
    }
    return Result.map(ReplicatedState.load(reader, groupId), (state) => {
      this.loaded = state
      return state
    })
  }
}

/** The identity and settings of the restored cluster. */
export interface NewLife {
  readonly clusterId: ClusterId
  /** The only member of the restored cluster. */
  readonly member: Omit<Member, "id">
  /** The new active data keys, unless the cluster remains without data keys. */
  readonly keys: { readonly storage: WrappedKey; readonly raft: WrappedKey } | undefined
  /**
   * If true, the clients' access files stay valid. The risk is that the old cluster's machines can then
   * impersonate the restored cluster. Leave this false if an attacker might control an old machine.
   */
  readonly keepsAccess: boolean
  /**
   * The minimum `Level` of the restored cluster. If the old cluster had a higher level, the restored cluster
   * keeps that level, so that the data stays readable.
   */
  readonly level: number
  readonly times: FirstRevision.Times
}

/**
 * Returns the initial state of the restored cluster. The stored values are kept, and so are the data keys
 * that decrypt them. The old members, writers and sessions are dropped. The clients' access is kept only if
 * `keepsAccess` is set.
 */
export function begun(
  old: ReplicatedState.ReplicatedState,
  { clusterId, keepsAccess, keys, level, member, times }: NewLife
): ReplicatedState.ReplicatedState {
  const id = 1 as MemberId
  const newLevel = Math.max(level, old.members.level)
  const state = old.copy()
  state.applied = { ...old.applied, revision: FirstRevision.after(old.applied.revision, times) }
  state.registry = WriterRegistry.empty
  state.members = {
    ...Members.empty,
    configuration: Membership.make([id]),
    byId: new Map([[id, { ...member, id }]]),
    nextMemberId: 2 as MemberId,
    level: newLevel,
    // If the old cluster required an access file even from local users, so does the restored cluster.
    // Dropping the old clients must not remove that requirement.
    isClosed: Members.isClosedAt(old.members, newLevel),
    isSealedFromStart: old.members.isSealedFromStart,
    ...(keepsAccess
      ? { access: old.members.access, clusterKeyId: old.members.clusterKeyId }
      : { clusterKeyId: keys?.storage.id ?? (0 as KeyId) })
  }
  state.seals = { storage: 0, raft: 0 }
  // No leader takes the remaining steps of a rewrite below level 13.
  if (old.resealing?.endedIndex === 0) state.resealing = undefined
  // The old cluster's newest keys are old now too, even one from its last entry. A salvage can lower the
  // level, which then has no record.
  state.rotation =
    newLevel < Level.fullRotation
      ? undefined
      : FullRotation.restarted(old.rotation, (old.applied.index + 1) as LogIndex)
  // The watch history starts empty. This forces watchers of the old cluster to read the store again.
  const since = (state.applied.revision + 1) as Revision
  state.history = old.history && { ...old.history, oldest: since, since, bytes: 0 }
  const newKeys = keys === undefined ? [] : [keys.storage, keys.raft]
  state.sidecar = {
    ...old.sidecar,
    clusterId,
    keys: [...old.sidecar.keys, ...newKeys].toSorted((a, b) => a.id - b.id),
    ...(keys && { active: { storage: keys.storage.id, raft: keys.raft.id } })
  }
  return state
}

/**
 * Makes the state of {@link begun} that of a cluster which was encrypted before its first write. The caller
 * must seal every plaintext value before it reaches the new files.
 *
 * Each step of the cutover that the old cluster lacked takes one log index, as its entry would have. The new
 * log begins after these indexes, so it holds only sealed entries.
 */
export function sealedFromStart(
  begunState: ReplicatedState.ReplicatedState
): ReplicatedState.ReplicatedState {
  const { applied, members, sidecar } = begunState
  invariant(sidecar.active.storage !== 0, "an encrypted cluster has data keys")
  let { index } = applied
  const nextIndex = () => ++index as LogIndex
  const state = begunState.copy()
  state.sidecar = {
    ...sidecar,
    storageEnvelopeIndex: sidecar.storageEnvelopeIndex || nextIndex(),
    // From now on, a plaintext value of any revision is damage.
    storageEnvelopeRevision: 0 as Revision,
    raftEnvelopeCutoverIndex: sidecar.raftEnvelopeCutoverIndex || nextIndex()
  }
  state.applied = { ...applied, index }
  state.members = { ...members, isSealedFromStart: true }
  return state
}

/**
 * Encodes the metadata in `state` as rows, in snapshot order. In the snapshot, these rows precede the stored
 * keys and values.
 */
export function rowsOf(state: ReplicatedState.ReplicatedState): ReadonlyArray<TableRow> {
  const rows: Array<TableRow> = []
  state.save(
    {
      get: () => undefined,
      range: () => [],
      remove: () => {},
      put: (table, key, value) => void rows.push({ table, key, value }),
      putLate: (table, key, _length, make) => void rows.push({ table, key, value: make() })
    },
    undefined
  )
  const order = ({ table }: TableRow) => tablesInOrder.indexOf(table)
  return rows.toSorted((a, b) => order(a) - order(b) || Buffer.compare(a.key, b.key))
}
