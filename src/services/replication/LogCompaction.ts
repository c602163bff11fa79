/**
 * Limits the size of the log by removing entries whose effects are durable in the state (SPEC §16).
 *
 * Every member compacts its own log, outside the engine's loop. An entry is removed only once its effects
 * would survive a crash. Proof: `test/layers/replication/engine/LogCompaction.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import type { RecordCorrupted } from "../../domain/base/bytes/Errors.ts"
import type { LogIndex } from "../../domain/Ids.ts"
import type { LogWriteFailure } from "../../domain/replication/log/Errors.ts"
import type { StateWriteFailure } from "../../domain/storage/Errors.ts"
import { StateStore } from "../storage/StateStore.ts"
import { AppliedState } from "./AppliedState.ts"

export class LogCompaction extends Context.Service<
  LogCompaction,
  {
    /** Call this after entries were applied. It starts a compaction if one is due, and returns at once. */
    readonly progressed: () => void
    /**
     * Compacts the log now, and returns when the compaction is done. The call removes at least the entries up
     * to and including `through`, whose effects must already be durable in the state.
     *
     * Later entries whose effects are durable are removed too, except for a tail of recent entries. The tail
     * lets a member that lags slightly catch up without a snapshot.
     */
    readonly forget: (
      through: LogIndex
    ) => Effect.Effect<void, LogWriteFailure | RecordCorrupted | StateWriteFailure>
    /**
     * Keeps the entries after `index` until the scope closes, while the log exceeds `compactionBytes` by at
     * most `spareBytes`. `forget` ignores a hold.
     */
    readonly hold: (index: LogIndex, spareBytes?: number) => Effect.Effect<void, never, Scope.Scope>
    /** Fails when a compaction fails. A failed compaction halts the engine, like a failed `persist`. */
    readonly failed: Effect.Effect<never, LogWriteFailure | RecordCorrupted | StateWriteFailure>
  }
>()("sealog/LogCompaction") {}

/** Removes all applied entries. In a database, a new snapshot replaces them and the old snapshot. */
export const compactAll = Effect.gen(function* () {
  const { index } = (yield* AppliedState).position
  yield* (yield* StateStore).flush
  yield* (yield* LogCompaction).forget(index)
})
