/**
 * The kernel's exclusive lock (fcntl) on one file. The lock ends with the process, even after a crash.
 *
 * Node.js has no API for such locks, so this module keeps an SQLite transaction open on the file. SQLite also
 * refuses a second lock from the same process, which fcntl alone would allow.
 * Proof: `test/layers/storage/KernelLock.test.ts`.
 */
import type { DatabaseSync, StatementSync } from "node:sqlite"
import * as ErrorCode from "../../domain/ErrorCode.ts"

/** Holds mutable state. */
export class KernelLock {
  private readonly database: DatabaseSync
  /** An unfinished read keeps a shared lock between two transactions. Its rows need their statement alive. */
  private read: { readonly statement: StatementSync; readonly rows: Iterator<unknown> } | undefined

  /** Takes the lock or throws, and never waits. Creates the file if it is missing. */
  constructor(path: string) {
    this.database = new (loadSqlite().DatabaseSync)(path)
    try {
      // A journal on disk would be created and removed at every renewal.
      this.database.exec("PRAGMA busy_timeout=0; PRAGMA journal_mode=MEMORY")
      this.take()
    } catch (cause) {
      this.database.close()
      throw cause
    }
  }

  /**
   * Takes the lock again without a gap, or leaves it to a process that has taken it meanwhile. This uses the
   * open descriptor, so it neither creates a deleted file nor locks a new file at the same path.
   */
  renew(): void {
    try {
      this.take()
    } catch (cause) {
      if (isBusy(cause)) return
      // The shared lock is lost too. SQLite repeats this error until the read has ended.
      this.read?.rows.return?.()
      this.read = undefined
    }
  }

  release(): void {
    this.database.close()
  }

  private take(): void {
    const { database } = this
    if (database.isTransaction) database.exec("ROLLBACK")
    database.exec("BEGIN EXCLUSIVE")
    if (this.read !== undefined) return
    const statement = database.prepare("SELECT count(*) FROM sqlite_master")
    this.read = { statement, rows: statement.iterate() }
    this.read.rows.next()
  }
}

/** SQLite's error code SQLITE_BUSY. Extended error codes hold it in their low byte. */
const busy = 5

/** Whether the error says that the lock has another holder. */
export const isBusy = (cause: unknown): boolean =>
  (Number(ErrorCode.of(cause, "errcode")) & 0xff) === busy

/**
 * Loads SQLite on first use. Suppresses the warning that the module is experimental, because an operator
 * cannot act on that warning. `process.emitWarning` is replaced only for one synchronous call.
 */
function loadSqlite(): typeof import("node:sqlite") {
  const emitWarning = process.emitWarning
  process.emitWarning = () => {}
  try {
    return process.getBuiltinModule("node:sqlite")
  } finally {
    process.emitWarning = emitWarning
  }
}
