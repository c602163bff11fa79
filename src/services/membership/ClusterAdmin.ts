/**
 * Lists and changes the members of the cluster (SPEC §15).
 *
 * Only the leader makes changes. Any other node rejects a change with `NotLeader`, and `Forwarding` then
 * sends the change to the leader. The rules are in `domain/membership/members/Administration`. Proof:
 * `test/layers/membership/ClusterAdmin.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Endpoint } from "../../domain/Endpoint.ts"
import type { CapabilityCheckFailed } from "../../domain/encryption/capability/Errors.ts"
import type { CutoverInFlight } from "../../domain/encryption/Errors.ts"
import type { Incarnation, LogIndex, MemberId, NodeName } from "../../domain/Ids.ts"
import type { AccessDenied } from "../../domain/membership/grants/Errors.ts"
import type * as Administration from "../../domain/membership/members/Administration.ts"
import type {
  LeadershipTransferFailed,
  MembershipChangeInProgress,
  PeerNotEncryptionCapable,
  PeerNotRegistered
} from "../../domain/membership/members/Errors.ts"
import type {
  LeaderLost,
  LeaderNotReady,
  MembershipOutcomeUnknown,
  NodeStopped,
  NotLeader,
  ProposalTimedOut,
  TooManyProposals
} from "../../domain/replication/engine/Errors.ts"
import type { Introduction } from "../../domain/replication/peer/Introduction.ts"
import type { ProposeFailure } from "../store/Coordinator.ts"

/** One member, as this node sees it. */
export interface MemberStatus {
  /** The member's number, which the cluster never reuses. */
  readonly id: MemberId
  /** The name that the node was started with. */
  readonly nodeName: NodeName
  /** The id of the member's data directory. */
  readonly incarnation: Incarnation
  /** The peer address, `HOST:PORT`. A node that founded its cluster alone has no peer address. */
  readonly address: string | undefined
  /** The client address that the member last announced, or `undefined` if unknown. */
  readonly endpoint: string | undefined
  /** A voter counts towards the majority. A learner receives the log, but does not vote. */
  readonly role: "voter" | "learner"
  /** Whether this node considers the member to be the leader. */
  readonly isLeader: boolean
  /** Whether this node is connected to the member. */
  readonly isConnected: boolean
  /** The last log index that the member has acknowledged. Only the leader reports `match` and `lag`. */
  readonly match: LogIndex | undefined
  /** The number of committed entries that the member has not acknowledged yet. */
  readonly lag: number | undefined
}

/**
 * The argument of `ClusterAdmin.add`, which identifies the node to add. The node must be running, and waiting
 * to join.
 */
export interface AddRequest {
  /** The name that the node was started with. */
  readonly nodeName: NodeName
  /** The node's peer address. */
  readonly address: Endpoint
  /** If true, the node stays a learner. If false, the node is promoted once it has caught up. */
  readonly learner: boolean
  /** The node's request to join, already verified by the inviting member. Set only for an invited node. */
  readonly introduction?: Introduction | undefined
}

/** The argument of `ClusterAdmin.removeWith`. */
export interface RemoveRequest {
  /** The name of the member to remove. */
  readonly nodeName: NodeName
  /** Removes nothing if the leader reaches the member, or if the name now belongs to another id. */
  readonly absentId?: MemberId
  /** Marks the data keys as exposed, so that the leader replaces them even if the caller does not. */
  readonly isCompromised?: boolean
}

/** The member's id and role after a call to `add` or `promote`. */
export interface MemberChanged {
  /** The member's number, which the cluster never reuses. */
  readonly id: MemberId
  /** A voter counts towards the majority. A learner receives the log, but does not vote. */
  readonly role: "voter" | "learner"
  /** True if the request changed nothing, because the member had already been added or promoted. */
  readonly wasAlready: boolean
}

/**
 * The errors that every membership change can fail with. After `MembershipOutcomeUnknown`,
 * `ProposalTimedOut`, `NodeStopped` or `LeaderLost`, the change may or may not have been made.
 */
export type ChangeFailure =
  | NotLeader
  | LeaderNotReady
  | LeaderLost
  /** The methods `add` and `promote` fail with this error while an encryption change is in progress. */
  | CutoverInFlight
  | MembershipChangeInProgress
  | MembershipOutcomeUnknown
  | NodeStopped
  | ProposalTimedOut
  | TooManyProposals
  /** Only a remote client gets this error. */
  | AccessDenied

/**
 * Why a node could not be added or promoted: either the node cannot decrypt the cluster's data keys, or it
 * could not be registered as a writer (a node that may encrypt log entries). Nothing was changed.
 */
export type CapabilityRefusal = PeerNotEncryptionCapable | PeerNotRegistered

/**
 * Lists, adds and removes the members of the cluster, and transfers the leadership (SPEC §15). You can use
 * this service on any member or through a client, because changes are forwarded to the leader. The cluster
 * makes one change at a time.
 */
export class ClusterAdmin extends Context.Service<
  ClusterAdmin,
  {
    /**
     * Returns the members according to this node's applied state, sorted by id. On a client, returns the last
     * result of {@link readMembers}, or an empty list before the first call.
     */
    readonly members: () => ReadonlyArray<MemberStatus>
    /** Reads the current members. A client asks the node that it is connected to. */
    readonly readMembers: Effect.Effect<ReadonlyArray<MemberStatus>, NotLeader | AccessDenied>
    /**
     * Adds a node that is waiting to join (`serve --join`). The node starts as a learner. By default, the
     * call then waits for the node to catch up, and promotes it to voter. Set `learner` to skip the
     * promotion. If the node does not catch up in time, the call fails with `LearnerLagging` and the node
     * stays a learner. From level 12 on, the leader promotes that learner later.
     */
    readonly add: (
      request: AddRequest
    ) => Effect.Effect<
      MemberChanged,
      ChangeFailure | CapabilityRefusal | Administration.AddRefusal | Administration.PromoteRefusal
    >
    /** Promotes a learner to voter. The learner must have caught up. */
    readonly promote: (
      nodeName: NodeName
    ) => Effect.Effect<
      MemberChanged,
      ChangeFailure | CapabilityRefusal | Administration.PromoteRefusal
    >
    /** Removes a member; its id is never used again. A leader that removes itself steps down. */
    readonly remove: (
      nodeName: NodeName
    ) => Effect.Effect<{ readonly id: MemberId }, ChangeFailure | Administration.RemoveRefusal>
    /**
     * Like `remove`, with the options of the procedures. `isThere` means that no member was removed because
     * of `absentId`. A client does not have this method.
     */
    readonly removeWith?: (
      request: RemoveRequest
    ) => Effect.Effect<
      { readonly id: MemberId; readonly isThere?: boolean },
      ChangeFailure | Administration.RemoveRefusal
    >
    /**
     * Waits until the cluster has raised itself as far as it does without an operator, so the
     * previous release still opens it. After `proposalTimeout`, `CapabilityCheckFailed` names the members
     * that hold the level back.
     */
    readonly raiseLevel: Effect.Effect<
      {
        readonly level: number
        readonly wasAlreadyActive: boolean
        /** The members that did not complete the change of node keys in time. Absent if there are none. */
        readonly waitsFor?: ReadonlyArray<NodeName>
      },
      | CapabilityCheckFailed
      | LeaderLost
      | MembershipChangeInProgress
      | ProposeFailure
      | AccessDenied
    >
    /** Transfers leadership to the named member, and waits until that member is the leader. */
    readonly transferLeadership: (
      nodeName: NodeName
    ) => Effect.Effect<
      { readonly id: MemberId },
      ChangeFailure | LeadershipTransferFailed | Administration.TransferRefusal
    >
  }
>()("sealog/ClusterAdmin") {
  /** The current members. A client asks the node that it is connected to. */
  static readonly members: Effect.Effect<
    ReadonlyArray<MemberStatus>,
    NotLeader | AccessDenied,
    ClusterAdmin
  > = ClusterAdmin.use((admin) => admin.readMembers)
}
