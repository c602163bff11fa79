/**
 * Says whether this member's state is damaged (SPEC §26). The mark is stored with the log. A rebuild or an
 * installed snapshot removes it, but a scrub does not.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { RecordCorrupted } from "../../domain/base/bytes/Errors.ts"
import type * as Mark from "../../domain/replication/integrity/Mark.ts"

export class DamageMark extends Context.Service<
  DamageMark,
  {
    /** Returns the reason of the mark, or `undefined` if the current state has no mark. */
    readonly current: () => Mark.Reason | undefined
    /** Returns once the state has a mark. */
    readonly marked: Effect.Effect<void>
    /** Marks the state, unless it has a graver mark. The mark counts at once, and is stored soon after. */
    readonly set: (reason: Mark.Reason) => void
    /**
     * Runs a read of the current state, and sets the mark `read` if it meets damage. A `RecordCorrupted` that
     * the read throws becomes its failure. Never pass a read of a staged or received state.
     */
    readonly reading: <A, E, R>(
      read: Effect.Effect<A, E, R>
    ) => Effect.Effect<A, E | RecordCorrupted, R>
    /** Like `reading`, for a plain function whose result is optional. Returns `undefined` after damage. */
    readonly unlessDamaged: <A>(read: () => A) => A | undefined
    /** Removes the mark if it has one of these reasons. */
    readonly clear: (...reasons: ReadonlyArray<Mark.Reason>) => void
    /** False if this member cannot rebuild its state now, for example because it did so within a day. */
    readonly canRebuild: Effect.Effect<boolean>
    /**
     * Stores the mark and halts the node, so that the node rebuilds its state when it is reopened. A node
     * whose files are detached (`OpenFiles`) keeps running.
     */
    readonly stopToRebuild: Effect.Effect<void>
  }
>()("sealog/DamageMark") {}
