/**
 * The read transactions of one state environment (SPEC §26).
 *
 * LMDB fails every later read of a transaction that has met a damaged page. So a failed transaction is
 * replaced, and a view shares its transaction with no other reader.
 * Proof: `test/layers/storage/DamagedPages.test.ts`.
 */
import type { EventEmitter } from "node:events"
import type { GetOptions, Transaction } from "lmdb"
import { RecordCorrupted } from "../../domain/base/bytes/Errors.ts"
import type { StoredTable } from "../../domain/encryption/names/StoredRows.ts"
import type { GroupId } from "../../domain/Ids.ts"
import { singleton } from "../../domain/replication/apply/ReplicatedState.ts"
import { hasCorruptionCode } from "../../domain/replication/integrity/StateDamage.ts"
import type { LmdbEnvironment, TableDatabase } from "./LmdbEnvironment.ts"

type Environment = LmdbEnvironment<StoredTable>

/** Reads the latest commit, or the one commit of a view. Mutable. */
export class StateReads {
  readonly environment: Environment
  /** The tables in which a walk has lost its way. A search can miss their rows too. */
  readonly brokenTables: Set<StoredTable>
  /** Holds the transaction of a view. */
  options: { readonly transaction: Transaction } | undefined = undefined
  private readonly groupId: GroupId
  /** The tables that the current transaction has found in the file's list of tables. */
  private readonly listedTables = new Set<StoredTable>()
  private viewCommit: string | undefined = undefined

  private constructor(environment: Environment, groupId: GroupId, brokenTables: Set<StoredTable>) {
    this.environment = environment
    this.groupId = groupId
    this.brokenTables = brokenTables
  }

  /** Call this once for each environment. */
  static latest(environment: Environment, groupId: GroupId): StateReads {
    const reads = new StateReads(environment, groupId, new Set())
    const forget = (): void => {
      if (reads.listedTables.size > 0) reads.listedTables.clear()
    }
    for (const database of [environment.root, ...Object.values(environment.tables)]) {
      const emitter: EventEmitter = database as never
      emitter.addListener("begin-transaction", forget)
    }
    return reads
  }

  /** Opens a view of the commit that the last read saw. The caller must end it. Throws `RecordCorrupted`. */
  openView(): StateReads {
    const view = new StateReads(this.environment, this.groupId, this.brokenTables)
    view.viewCommit = this.read("applied", () => commitOf(this.environment))
    view.options = { transaction: takeTransaction(this.environment) }
    return view
  }

  end(): void {
    this.options?.transaction.done()
  }

  /** Runs a read that cannot tell a lost table from an empty table. Throws `RecordCorrupted`. */
  read<A>(table: StoredTable, read: (database: TableDatabase) => A): A {
    try {
      const result = read(this.environment.tables[table])
      this.requireListed(table)
      return result
    } catch (error) {
      throw this.failureOf(error, table)
    }
  }

  /** LMDB reports a lost table as a missing key. Call this before you believe that a row is absent. */
  requireListed(table: StoredTable): void {
    if (this.listedTables.has(table)) return
    const list: ViewReader = this.environment.root
    if (list.getBinaryFast(Buffer.from(`${table}\0`), this.options) === undefined)
      throw this.damageIn(table)
    this.listedTables.add(table)
  }

  damageIn(record: StoredTable): RecordCorrupted {
    return new RecordCorrupted({ record, groupId: this.groupId, reason: "inconsistent" })
  }

  /** Returns the error to throw for a failed read. After damage, the next read has a new transaction. */
  failureOf(error: unknown, table: StoredTable): unknown {
    if (!hasCorruptionCode(error)) return error
    if (this.options === undefined) takeTransaction(this.environment).done()
    else this.renewView()
    return this.damageIn(table)
  }

  /** LMDB cannot open an older commit. So after a later commit, every read of this view fails. */
  private renewView(): void {
    let isSameCommit = false
    try {
      isSameCommit = commitOf(this.environment) === this.viewCommit
    } catch (error) {
      if (!hasCorruptionCode(error)) throw error
    }
    const transaction = takeTransaction(this.environment)
    if (!isSameCommit) return transaction.done()
    this.end()
    this.options = { transaction }
    this.listedTables.clear()
  }
}

/** The types of lmdb-js omit the options of this method. */
export interface ViewReader {
  getBinaryFast(key: Uint8Array, options?: GetOptions): Buffer | undefined
}

/** The id alone is not enough, because LMDB reports it shortly before readers see that commit. */
function commitOf({ root, tables }: Environment): string {
  const applied = tables.applied.getBinary(singleton)
  return `${(root.getStats() as { lastTxnId: number }).lastTxnId} ${applied?.toString("hex")}`
}

/** Takes the shared read transaction away from lmdb-js, which continues with a new transaction. */
function takeTransaction({ root }: Environment): Transaction {
  const transaction: Transaction & { isDone?: boolean } = root.useReadTransaction()
  root.resetReadTxn()
  // Until the next commit, lmdb-js would hand out the same transaction again, unless it looks finished.
  transaction.isDone = true
  try {
    root.useReadTransaction().done()
  } finally {
    transaction.isDone = false
  }
  root.resetReadTxn()
  return transaction
}
