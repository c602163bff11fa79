/** The operator's side of encryption: phases and their status (SPEC §2, §12). */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { EncryptionStatus } from "../../domain/api/AdminApi.ts"
import type { CapabilityCheckFailed, SlotNeeded } from "../../domain/capability/Errors.ts"
import type { KeyPurpose } from "../../domain/encryption/DataKey.ts"
import type {
  EncryptionNotBootstrapped,
  KekUnavailable,
  RotationOutcomeUnknown
} from "../../domain/encryption/Errors.ts"
import type { KeySlot } from "../../domain/encryption/KeySlot.ts"
import type * as Rotation from "../../domain/encryption/Rotation.ts"
import type { SlotRefused } from "../../domain/encryption/SlotErrors.ts"
import type { LeaderLost, NotLeader } from "../../domain/engine/Errors.ts"
import type { AccessDenied } from "../../domain/grants/Errors.ts"
import type { KeyId, LogIndex, Pin } from "../../domain/Ids.ts"
import type { MembershipChangeInProgress } from "../../domain/members/Errors.ts"
import type { RewriteBegun, RewriteFailure } from "../cleanup/Resealing.ts"
import type { ReadRejection } from "../engine/RaftEngine.ts"
import type { ProposeFailure } from "../requests/Coordinator.ts"

export type { EncryptionStatus } from "../../domain/api/AdminApi.ts"

export interface StorageEnvelopeEnabled {
  /** The index of the entry that enabled it. */
  readonly index: LogIndex
  readonly wasAlreadyActive: boolean
}

export interface RotateRequest {
  readonly purpose: KeyPurpose
  /** The DEK that is to be active no longer; the one that is active now, if not given. */
  readonly replaces?: KeyId
}

/** The DEK that is active now, and the index of the entry that brought it. */
export interface DekRotated extends Rotation.Rotated {
  /** For reading only, from that index on. */
  readonly replacedKeyId: KeyId
  /** It was not active any more: rotated by somebody else, or by this call when it was made before. */
  readonly wasAlreadyRotated: boolean
}

export type RotateFailure =
  | Exclude<ProposeFailure, { readonly _tag: "ProposalTimedOut" }>
  | LeaderLost
  | Rotation.Refusal
  | KekUnavailable
  /** Proposed, and not known to be applied: asked again for the same DEK, it is rotated once. */
  | RotationOutcomeUnknown
  /** Only of a client. */
  | AccessDenied

export interface SlotAdded {
  /** Of the entry that has changed the slots last. */
  readonly index: LogIndex
  readonly wasAlreadyThere: boolean
}

export interface SlotsRemoved {
  readonly index: LogIndex
  /** By this call. */
  readonly removed: ReadonlyArray<string>
  /** By which clients know the cluster from now on; absent in answers of earlier releases. */
  readonly fingerprint?: Pin
}

export type SlotFailure =
  | ProposeFailure
  | LeaderLost
  | CapabilityCheckFailed
  | EncryptionNotBootstrapped
  | MembershipChangeInProgress
  | SlotRefused
  | AccessDenied

export class EncryptionAdmin extends Context.Service<
  EncryptionAdmin,
  {
    /** Phase 0 → 1; draws the DEKs first if there are none. Idempotent. */
    readonly enableStorageEnvelope: Effect.Effect<
      StorageEnvelopeEnabled,
      | ProposeFailure
      | LeaderLost
      | CapabilityCheckFailed
      | KekUnavailable
      | MembershipChangeInProgress
      | AccessDenied
    >
    /**
     * Makes a new DEK the active one of its purpose, in any phase that has DEKs; what the old one has
     * sealed stays readable (SPEC §18). Idempotent for a DEK that is named.
     */
    readonly rotateDek: (request: RotateRequest) => Effect.Effect<DekRotated, RotateFailure>
    /** The DEK that new seals use, as of a read index: whom a rotation is to replace. */
    readonly activeDek: (
      purpose: KeyPurpose
    ) => Effect.Effect<KeyId, ReadRejection | EncryptionNotBootstrapped | AccessDenied>
    /**
     * Gives the cluster another KEK, by its public half: from then on nodes can start with it too.
     * Idempotent.
     */
    readonly addSlot: (slot: KeySlot) => Effect.Effect<SlotAdded, SlotFailure>
    /**
     * The KEKs of these slots open nothing new any more: the DEKs are sealed for the other slots, both active
     * DEKs are replaced, and so is the key by which clients know the cluster. Refused unless every member can
     * start with a remaining slot. Call it again after a failure to complete it.
     */
    readonly removeSlots: (
      names: ReadonlyArray<string>
    ) => Effect.Effect<SlotsRemoved, SlotFailure | RotateFailure | SlotNeeded>
    /**
     * Begins to seal anew whatever the state has in clear or under an old DEK; it goes on by itself, and the
     * status says how far it is. Idempotent for the DEK that is active.
     */
    readonly rewrite: Effect.Effect<RewriteBegun, RewriteFailure | LeaderLost | AccessDenied>
    /**
     * Of this node alone; `EncryptionSurvey` has every member. Of a client: what {@link readStatus} has told
     * it last, which it asks for once when it connects.
     */
    readonly status: () => EncryptionStatus
    /** The same as it is now, of the node that a client talks to. */
    readonly readStatus: Effect.Effect<EncryptionStatus, NotLeader | AccessDenied>
  }
>()("sealog/EncryptionAdmin") {}
