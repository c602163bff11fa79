/**
 * Sealog for those who have many logs, or a database that others keep alive: a node whose log is in
 * PostgreSQL.
 *
 * The node has the services of `sealog`, and runs wherever the log is opened. Proof:
 * `test/layers/node/SharedNode.test.ts`, `test/layers/node/MovableNode.test.ts`,
 * `test/layers/database-log/SharedLogSql.test.ts`.
 */

export {
  LogMoveRefused,
  SharedLogFenced,
  SharedLogFormatUnknown,
  SharedLogInUse,
  SharedLogMoving,
  SharedLogRolledBack,
  SharedLogTrimmed,
  SharedLogUnavailable
} from "./domain/database-log/Errors.ts"
export { SharedLogNotSealed } from "./domain/database-log/SharedLogNotSealed.ts"
/** What `SharedLogMemory` shares between the processes of a test. */
export { MemoryDatabase } from "./layers/database-log/MemoryDatabase.ts"
export * as SharedLogMemory from "./layers/database-log/SharedLogMemory.ts"
/** By the `SqlClient` that your program has. */
export * as SharedLogSql from "./layers/database-log/SharedLogSql.ts"
/** A node that can move its log from a directory to a `SharedLog` while it is used. */
export * as MovableNode from "./layers/node/MovableNode.ts"
/** `layer` and `layerKv`, as in `Sealog`; each requires a `SharedLog`. */
export * as SharedNode from "./layers/node/SharedNode.ts"
/** Moves the log of a `MovableNode`. */
export { LogMove } from "./services/database-log/LogMove.ts"
export { SharedLog } from "./services/database-log/SharedLog.ts"
