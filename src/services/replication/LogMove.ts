/**
 * Moves the log of a single-node cluster to a database while the node keeps serving (SPEC §25).
 *
 * Proof: `test/layers/node/MovableNode.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { LogIndex } from "../../domain/Ids.ts"
import type { NodeStopped } from "../../domain/replication/engine/Errors.ts"
import type { LogMoveRefused } from "../../domain/replication/postgres/Errors.ts"

/**
 * Moves a log from its directory to a database while the node keeps serving. `MovableNode` provides this
 * service.
 */
export class LogMove extends Context.Service<
  LogMove,
  {
    /** Whether the log is in the database. */
    readonly isDone: () => boolean
    /**
     * Moves the log, and returns the last index written to the directory. Later entries exist only in the
     * database. Writes pause briefly at the end, and interrupting the caller does not stop the move.
     *
     * If the call fails with `LogMoveRefused`, the log stays in the directory. If it fails with
     * `NodeStopped`, the outcome is unknown until the node starts again.
     *
     * If the log has already moved, the call changes nothing. It then returns the same index as the call that
     * moved the log, or 0 if the node has restarted since the move.
     */
    readonly move: Effect.Effect<LogIndex, LogMoveRefused | NodeStopped>
  }
>()("sealog/LogMove") {}
