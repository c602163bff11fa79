/**
 * Scrubs this node: copies its log and its state into new files without the old free pages (SPEC §8, §18).
 *
 * LMDB keeps old bytes in the pages that it has freed. Those bytes include log entries from before the
 * cutover, and the plaintext of values that were sealed later. The node keeps serving during a scrub.
 * Proof: `test/layers/encryption/cleanup/Scrub.test.ts`, `test/e2e/Scrub.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type {
  ScrubNotDone,
  ScrubSpaceLow,
  ScrubTooEarly
} from "../../domain/encryption/scrub/Errors.ts"
import type { PlaintextKind, Readiness, Request } from "../../domain/encryption/scrub/ScrubPlan.ts"
import type { LogIndex } from "../../domain/Ids.ts"
import type { NodeStopped } from "../../domain/replication/engine/Errors.ts"
import type { SuccessOf } from "../../domain/server/api/Operations.ts"

/**
 * The result of a scrub. The two indexes are also kept on disk: `logIndex` in the Raft log's file, and
 * `stateIndex` in the state file.
 */
export interface Scrubbed {
  /** True if the files needed no scrub, so nothing was done. */
  readonly wasClean: boolean
  /** The index of the first entry that the Raft log held when it was last copied to a new file. */
  readonly logIndex: LogIndex
  /** The node's applied index when it began to copy the state into the current state file. */
  readonly stateIndex: LogIndex
  /** The plaintext that can still be in the node's files. */
  readonly stays: ReadonlyArray<PlaintextKind>
  /** True if the node deleted the state file that a repair had set aside. */
  readonly removedDamaged?: boolean
}

export type ScrubFailure = NodeStopped | ScrubNotDone | ScrubSpaceLow | ScrubTooEarly

export class Scrub extends Context.Service<
  Scrub,
  {
    readonly readiness: () => Readiness
    /** Measures the room that the rest of the encryption needs. */
    readonly room: () => Effect.Effect<SuccessOf<"EncryptionRoom">>
    /**
     * Compacts the log, then copies the state and the log into new files. Files that are already clean are
     * skipped; set `again` to copy them anyway. It is safe to interrupt and repeat the call.
     *
     * The call first waits until this node has applied everything that the cluster has committed. It succeeds
     * only when the old files are gone.
     *
     * The compaction removes the entries up to the cutover, and the entries that are sealed with an old raft
     * key. Call this method only when every member has received those entries. If this node is the leader, it
     * first tries to transfer the leadership.
     */
    readonly run: (options: Request) => Effect.Effect<Scrubbed, ScrubFailure>
    /**
     * Copies the state into a file with checksums, if the level allows that and the file has none. Does
     * nothing during a scrub or without disk space, because the next comparison calls it again.
     */
    readonly addChecksums: Effect.Effect<void>
  }
>()("sealog/Scrub") {}
