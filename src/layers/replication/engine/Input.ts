/** The types of input that the engine's inbox holds, and the callbacks through which callers get answers. */
import type * as Effect from "effect/Effect"
import type { WriterIdentity } from "../../../domain/encryption/WriterIdentity.ts"
import type { LogIndex, MemberId, Term } from "../../../domain/Ids.ts"
import type {
  NodeStopped,
  NotLeader,
  TooManyProposals
} from "../../../domain/replication/engine/Errors.ts"
import type { RegistrationOutcome } from "../../../domain/replication/engine/Outcome.ts"
import type { MembershipChange } from "../../../domain/replication/raft/MembershipChange.ts"
import type { InstallSnapshot, Message } from "../../../domain/replication/raft/Message.ts"
import type { Position } from "../../../domain/replication/raft/Position.ts"
import type {
  ChangeMembershipFailure,
  MembershipApplied,
  Proposal,
  ProposeRejection,
  ReadRejection,
  RegisterWriterFailure,
  TransferFailure
} from "../../../services/replication/RaftEngine.ts"
import type { Received } from "./SnapshotInstall.ts"

/** Answers the caller. Only the first call has an effect. */
export type Resume<A, E> = (effect: Effect.Effect<A, E>) => void

export type AppendResume = Resume<Position, ProposeRejection>
export type ChangeResume = Resume<MembershipApplied, ChangeMembershipFailure>
export type SealingResume = Resume<void, NotLeader | NodeStopped | TooManyProposals>
export type RegisterWriterResume = Resume<RegistrationOutcome, RegisterWriterFailure>
export type TransferResume = Resume<void, TransferFailure>

export type Input =
  | { readonly _tag: "Tick" }
  /** Only starts a round. */
  | { readonly _tag: "Wake" }
  | { readonly _tag: "Receive"; readonly message: Message }
  | { readonly _tag: "Unreachable"; readonly peer: MemberId }
  | {
      readonly _tag: "SnapshotEnded"
      readonly peer: MemberId
      readonly outcome: "delivered" | "failed"
    }
  | Question

/** An input whose caller waits for an answer. */
export type Question =
  /** A snapshot has been received in full. It is durable on disk, beside the current state. */
  | {
      readonly _tag: "SnapshotArrived"
      readonly message: InstallSnapshot
      readonly received: Received
      readonly resume: Resume<void, NodeStopped | TooManyProposals>
    }
  | { readonly _tag: "Propose"; readonly proposal: Proposal; readonly resume: AppendResume }
  | { readonly _tag: "Read"; readonly resume: Resume<LogIndex, ReadRejection> }
  | { readonly _tag: "AwaitSealing"; readonly resume: SealingResume }
  | {
      readonly _tag: "ChangeMembership"
      readonly change: MembershipChange
      /** The term in which the change must be made; `undefined` for any term. */
      readonly term: Term | undefined
      readonly resume: ChangeResume
    }
  | {
      readonly _tag: "RegisterWriter"
      readonly writer: WriterIdentity
      readonly term: Term
      readonly resume: RegisterWriterResume
    }
  | { readonly _tag: "Transfer"; readonly to: MemberId; readonly resume: TransferResume }
