/**
 * The entry point for a node whose log is in PostgreSQL. Use this entry point if you have many Raft logs, or
 * prefer to rely on a managed database.
 *
 * Such a node has the same services as a node from the main entry point, `sealog`. The node is not tied to
 * one machine: any process can open the log and run the node.
 * Proof: `test/layers/node/SharedNode.test.ts`, `test/layers/node/MovableNode.test.ts`,
 * `test/layers/replication/postgres/SharedLogSql.test.ts`.
 */

export {
  LogMoveRefused,
  SharedLogFenced,
  SharedLogFormatUnknown,
  SharedLogInUse,
  SharedLogMoving,
  SharedLogNotSealed,
  SharedLogRolledBack,
  SharedLogTrimmed,
  SharedLogUnavailable
} from "./domain/replication/postgres/Errors.ts"
/** A node that keeps serving requests while it moves its log from a directory to a `SharedLog`. */
export * as MovableNode from "./layers/node/MovableNode.ts"
/** The layers for a node whose log is in a database. Each requires a `SharedLog`. */
export * as SharedNode from "./layers/node/SharedNode.ts"
/** The in-memory database behind `SharedLogMemory`. The nodes of a test share this database. */
export { MemoryDatabase } from "./layers/replication/postgres/MemoryDatabase.ts"
/** A `SharedLog` in memory, for tests. */
export * as SharedLogMemory from "./layers/replication/postgres/SharedLogMemory.ts"
/** A `SharedLog` that stores the log through your program's `SqlClient`. */
export * as SharedLogSql from "./layers/replication/postgres/SharedLogSql.ts"
/** Moves the log of a `MovableNode`. */
export { LogMove } from "./services/replication/LogMove.ts"
export { SharedLog } from "./services/replication/SharedLog.ts"

// The compiler needs these names to write your `.d.ts` files when your code infers a type from a service.

export type {
  Entry as InferredLogEntry,
  EntryKind as InferredLogEntryKind
} from "./domain/replication/raft/Entry.ts"
export type { Position as InferredLogPosition } from "./domain/replication/raft/Position.ts"
export type { StartFailure as InferredStartFailure } from "./layers/node/SharedNode.ts"
export type {
  Head as InferredLogHead,
  Lead as InferredLogLead,
  Outline as InferredLogOutline,
  Page as InferredLogPage,
  Snapshot as InferredLogSnapshot
} from "./services/replication/SharedLog.ts"
