/**
 * Keeps the log from growing without bound: it forgets what the state holds durably (SPEC §16).
 *
 * On every member alike, beside the engine's loop. What must never happen: an entry forgotten that the
 * state could lose. Proof: `test/layers/engine/LogCompaction.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { RecordCorrupted } from "../../domain/bytes/Errors.ts"
import type { LogIndex } from "../../domain/Ids.ts"
import type { LogWriteFailure } from "../../domain/log/Errors.ts"
import type { StateWriteFailure } from "../../domain/state/Errors.ts"

export class LogCompaction extends Context.Service<
  LogCompaction,
  {
    /** Entries have been applied: has the log become too long? Plain and cheap; returns at once. */
    readonly progressed: () => void
    /**
     * Forgets what the state holds durably, but for a short tail: at least through this index, which must be
     * durable there. Returns when it is forgotten.
     */
    readonly forget: (
      through: LogIndex
    ) => Effect.Effect<void, LogWriteFailure | RecordCorrupted | StateWriteFailure>
    /** Fails when a compaction does, which is as fatal as a failed `persist`: the driver races it. */
    readonly failed: Effect.Effect<never, LogWriteFailure | RecordCorrupted | StateWriteFailure>
  }
>()("sealog/LogCompaction") {}
