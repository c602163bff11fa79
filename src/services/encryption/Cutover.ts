/**
 * Switches a running cluster from plaintext to sealed entries, at one exact index (SPEC §12).
 *
 * `domain/encryption/cutover/CutoverMachine` makes the decisions.
 * Proof: `test/layers/encryption/cutover/Cutover.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { CapabilityCheckFailed } from "../../domain/encryption/capability/Errors.ts"
import type { CutoverState } from "../../domain/encryption/cutover/CutoverMachine.ts"
import type { CutoverTimings } from "../../domain/encryption/cutover/CutoverTimings.ts"
import type {
  CutoverInFlight,
  CutoverOutcomeUnknown,
  DrainTimedOut,
  EncryptionNotBootstrapped,
  RaftDekChanged,
  StorageEnvelopeNotEnabled
} from "../../domain/encryption/Errors.ts"
import type { LogIndex } from "../../domain/Ids.ts"
import type { AccessDenied } from "../../domain/membership/grants/Errors.ts"
import type { MembershipChangeInProgress } from "../../domain/membership/members/Errors.ts"
import type {
  LeaderLost,
  LeaderNotReady,
  NodeStopped,
  NotLeader,
  SpaceLow
} from "../../domain/replication/engine/Errors.ts"
import type { ProposeRejection } from "../replication/RaftEngine.ts"
import type { Surveyed } from "./CapabilityGate.ts"

/** The result of a successful cutover: the log is encrypted from now on. */
export interface CutoverDone {
  /** The index of the cutover marker. The entries after this index are encrypted. */
  readonly cutoverIndex: LogIndex
  /** True if the cutover had happened before the call, so the call changed nothing. */
  readonly wasAlreadyActive: boolean
  /** How long user proposals were blocked; 0 if the cutover had already happened. */
  readonly barrierClosedMillis: number
}

/** The result of a dry run. */
export interface CutoverRehearsal {
  /** The cutover index, if the cutover has already happened. The dry run then does not check the members. */
  readonly cutoverIndex: LogIndex | undefined
  /** Every member, and whether it can take part in encryption. */
  readonly nodes: ReadonlyArray<Surveyed>
}

/** Why a cutover failed. After `CutoverOutcomeUnknown`, call again to learn whether the cutover happened. */
export type CutoverFailure =
  | NotLeader
  | LeaderNotReady
  | NodeStopped
  | ProposeRejection
  | CutoverInFlight
  | SpaceLow
  | EncryptionNotBootstrapped
  | StorageEnvelopeNotEnabled
  | CapabilityCheckFailed
  | MembershipChangeInProgress
  | DrainTimedOut
  | RaftDekChanged
  /**
   * The cutover marker might be in some node's log, and the cluster will either commit or discard it. Call
   * again to learn the outcome.
   */
  | CutoverOutcomeUnknown
  /** Occurs only when the service is called through a client. */
  | AccessDenied

/**
 * Starts encrypting the log of a running cluster, at one exact index (SPEC §12). Writes pause briefly, and no
 * write is lost. The cutover cannot be undone.
 *
 * Call `EncryptionAdmin.enableStorageEnvelope` first. On a client, `encryptEverything` runs both steps, and
 * also encrypts the older data.
 */
export class Cutover extends Context.Service<
  Cutover,
  {
    /**
     * Starts sealing log entries (phase 1 → 2). Idempotent. If you interrupt the call, writes stay paused
     * until it is safe to resume them.
     */
    readonly enableRaftEnvelope: Effect.Effect<CutoverDone, CutoverFailure>
    /**
     * Runs the cutover's preliminary checks, without blocking writes or changing anything. If a member is not
     * ready for encryption, the dry run still succeeds, and the result says why that member is not ready. On
     * any other problem, the dry run fails with the same error as a real cutover would.
     */
    readonly dryRun: Effect.Effect<CutoverRehearsal, CutoverFailure | LeaderLost>
    /**
     * Returns the state of the cutover on this node. On a client, returns the last result of
     * {@link readState}, initially `Idle`.
     */
    readonly state: () => CutoverState
    /** Reads the current state. A client asks the node that it is connected to. */
    readonly readState: Effect.Effect<CutoverState, NotLeader | AccessDenied>
    /**
     * Returns the timings of the current or most recent cutover. The timings do not survive a restart. On a
     * client, returns the last result of {@link readTimings}.
     */
    readonly timings: () => CutoverTimings | undefined
    /**
     * Reads the timings of the current or most recent cutover. A client asks the node that it is connected
     * to.
     */
    readonly readTimings: Effect.Effect<CutoverTimings | undefined, NotLeader | AccessDenied>
  }
>()("sealog/Cutover") {}
