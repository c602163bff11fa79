/**
 * What a snapshot says beside its keys and values: collected as its rows come, and made into the beginning
 * of a new cluster (SPEC §16).
 *
 * What must never happen: a restored cluster that anybody could take for the old one, or that gives a
 * revision or a key id again. Proof: `SnapshotState.test.ts`, `test/e2e/Snapshot.test.ts`.
 */
import * as Result from "effect/Result"
import * as ReplicatedState from "../apply/ReplicatedState.ts"
import type { WrappedKey } from "../encryption/SidecarState.ts"
import * as WriterRegistry from "../encryption/WriterRegistry.ts"
import type { ClusterId, GroupId, KeyId, MemberId, Revision } from "../Ids.ts"
import type { Member } from "../members/Member.ts"
import * as Members from "../members/Members.ts"
import * as Membership from "../raft/Membership.ts"
import type { StateReader, Table } from "../state/StateTransaction.ts"
import { type TableRow, tablesInOrder } from "./SnapshotStream.ts"

/** What the old cluster may have written after the snapshot; revisions that were told are not told again. */
const revisionsAhead = 1_000_000_000

/** Those that come behind the small ones. */
export const isLarge = (table: Table): boolean =>
  tablesInOrder.indexOf(table) >= tablesInOrder.indexOf("sessions")

/** Mutable: the rows of the small tables. */
export class SnapshotState {
  private readonly rows = new Map<Table, Array<TableRow>>()
  private loaded: ReplicatedState.ReplicatedState | undefined

  /** Keeps none of the store, or of what grows with its use. */
  add(row: TableRow): void {
    if (isLarge(row.table)) return
    const known = this.rows.get(row.table)
    if (known === undefined) this.rows.set(row.table, [row])
    else known.push(row)
  }

  /** To be asked once every row before those of the store has come. */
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

/** Who the restored cluster is. */
export interface NewLife {
  readonly clusterId: ClusterId
  /** Its only member. */
  readonly member: Omit<Member, "id">
  /** Its own active keys, if the old one had any. */
  readonly keys: { readonly storage: WrappedKey; readonly raft: WrappedKey } | undefined
  /**
   * Clients go on with the access files that they have. Only if nobody has the machines of the old cluster:
   * they could speak in its name.
   */
  readonly keepsAccess: boolean
  /** At least; what the old cluster has stored stays readable. */
  readonly level: number
}

/**
 * The state from which a new cluster goes on: of the old one it has the store and the keys that open it,
 * and no member, writer, session, or client.
 */
export function begun(
  old: ReplicatedState.ReplicatedState,
  { clusterId, keepsAccess, keys, level, member }: NewLife
): ReplicatedState.ReplicatedState {
  const id = 1 as MemberId
  const state = old.copy()
  state.applied = {
    ...old.applied,
    revision: (old.applied.revision + revisionsAhead) as Revision
  }
  state.registry = WriterRegistry.empty
  state.members = {
    ...Members.empty,
    configuration: Membership.make([id]),
    byId: new Map([[id, { ...member, id }]]),
    nextMemberId: 2 as MemberId,
    level: Math.max(level, old.members.level),
    // A restored cluster without the old grants must not be open to local users.
    isClosed: old.members.isClosed,
    ...(keepsAccess
      ? { access: old.members.access, clusterKeyId: old.members.clusterKeyId }
      : { clusterKeyId: keys?.storage.id ?? (0 as KeyId) })
  }
  state.seals = { storage: 0, raft: 0 }
  // Who has watched the old cluster has to read anew.
  const since = (state.applied.revision + 1) as Revision
  state.history = old.history && { ...old.history, oldest: since, since, bytes: 0 }
  const own = keys === undefined ? [] : [keys.storage, keys.raft]
  state.sidecar = {
    ...old.sidecar,
    clusterId,
    keys: [...old.sidecar.keys, ...own].toSorted((a, b) => a.id - b.id),
    ...(keys && { active: { storage: keys.storage.id, raft: keys.raft.id } })
  }
  return state
}

/** The rows of a state, as a snapshot has them; those of the store come behind. */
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
