/**
 * Moves the log of a lone node to a database, while it is used (SPEC §25).
 *
 * Proof: `test/layers/node/MovableNode.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { LogMoveRefused } from "../../domain/database-log/Errors.ts"
import type { NodeStopped } from "../../domain/engine/Errors.ts"
import type { LogIndex } from "../../domain/Ids.ts"

export class LogMove extends Context.Service<
  LogMove,
  {
    /** Is it in the database by now? */
    readonly isDone: () => boolean
    /**
     * Returns the last entry that was written to the directory: all later ones are in the database alone.
     * Writes wait for a moment at the end. After a failure the log is where it was; only `NodeStopped` leaves
     * that open, and the next start goes on from there. Done already, it changes nothing, and returns the
     * same entry; 0 if that was before this start. It goes on if the one who has asked is interrupted.
     */
    readonly move: Effect.Effect<LogIndex, LogMoveRefused | NodeStopped>
  }
>()("sealog/LogMove") {}
