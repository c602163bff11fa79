/**
 * That this process leads a log in a database (SPEC §25): what a node is sure of by itself where the log is
 * its own.
 *
 * What must never happen: a read answered after another process has led. Proof:
 * `test/layers/node/SharedNode.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { NodeStopped } from "../../domain/engine/Errors.ts"
import type { LogWriteFailure } from "../../domain/log/Errors.ts"
import type { Snapshot } from "./SharedLog.ts"

export class SharedLead extends Context.Service<
  SharedLead,
  {
    /** Returns when the database has said, after it was asked, that nobody else leads. */
    readonly confirmed: Effect.Effect<void, NodeStopped>
    /**
     * Keeps a snapshot beside the log, which may forget what is in it when this returns. Asks for none while
     * the log is in a directory.
     */
    readonly keep: <R>(
      snapshot: Effect.Effect<Snapshot<never>, never, R>
    ) => Effect.Effect<void, LogWriteFailure, R>
    /** Fails when another process leads, or the database has lost a part of the log: the node stops. */
    readonly failed: Effect.Effect<never, LogWriteFailure>
    /** Waits for a silent database no more: the node closes, and waits for its last write. */
    readonly giveUp: Effect.Effect<void>
  }
>()("sealog/SharedLead") {}
