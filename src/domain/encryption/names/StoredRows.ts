/**
 * Describes the rows of a state file as they are stored on disk, and which rows contain the names of users'
 * keys (SPEC §8).
 *
 * In a plaintext file, the rows on disk are the rows that `StateReader` returns. In a sealed file, the rows
 * of the tables in `namedTables` are stored under random ids. Both kinds of file can add a `RowChecksum`.
 * Proof: `StateFile.test.ts`.
 */

import * as MembersRecord from "../../membership/members/MembersRecord.ts"
import * as RewriteRecord from "../../storage/RewriteRecord.ts"
import { type KeyRange, type Row, type Table, tables } from "../../storage/StateTransaction.ts"

/** The tables on disk. The table `names` holds the name tree, and `meta` describes the file itself. */
export const storedTables = [...tables, "meta", "names"] as const
export type StoredTable = (typeof storedTables)[number]

/** Like `StateReader`, for the rows on disk. */
export interface StoredReader {
  readonly get: (table: StoredTable, key: Uint8Array, bytesMax?: number) => Uint8Array | undefined
  readonly range: (table: StoredTable, range: KeyRange) => ReadonlyArray<Row>
  /** Required by `StateFile`. */
  readonly walk?: Walk | undefined
}

/**
 * Searches for `key`, and lazily yields rows in their stored order. `up` starts at the row where the search
 * ends. `down` starts there too if that row has the key, and otherwise one row earlier. Only `up` accepts an
 * empty key. Consume the rows at once. A tolerant walk up yields a row with `lost` for a damaged page.
 */
export type Walk = (
  table: Table,
  key: Uint8Array,
  direction: "up" | "down",
  isTolerant?: boolean
) => Iterable<Row>

/** Returns whether the table has a row on disk. A damaged row counts. */
export const hasRows = (stored: StoredReader, table: Table): boolean =>
  stored.range(table, { limit: 1, isTolerant: true }).length > 0

/** A row to write. An `undefined` value removes the row. */
export interface StoredChange {
  readonly table: StoredTable
  readonly key: Uint8Array
  readonly value: Uint8Array | undefined
}

/** The tables whose row keys can contain the name of a key that a user has stored. */
export const namedTables = ["kv", "history", "leases"] as const

/**
 * Returns the byte that precedes this table's keys in the name tree, or 0 if the table is not in the tree.
 */
export const prefixOf = (table: StoredTable): number =>
  table === "kv" ? 1 : table === "history" ? 2 : table === "leases" ? 3 : 0

/** Returns a row's name in the tree: the one-byte `prefix`, followed by `key`. */
export function nameOf(prefix: number, key: Uint8Array): Buffer {
  const name = Buffer.allocUnsafe(1 + key.length)
  name[0] = prefix
  name.set(key, 1)
  return name
}

/** The tables in which some values can contain the name of a user's key (see {@link isPrivate}). */
export const privateTables: ReadonlyArray<Table> = ["members", "sidecar"]

/**
 * Returns whether the row is a *private record*, whose value can contain the name of a user's key. There are
 * two kinds. A client's grant contains a key prefix. The record of a rewrite's progress contains the next key
 * to rewrite. A private record is sealed as a whole, including its checksum.
 */
export const isPrivate = (table: Table, key: Uint8Array): boolean =>
  table === "members"
    ? MembersRecord.isGrantKey(key)
    : table === "sidecar" && Buffer.compare(key, RewriteRecord.key) === 0
