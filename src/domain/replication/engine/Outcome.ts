/**
 * The result of applying one entry (SPEC §11). The caller that proposed the entry receives this result. A
 * refused command also has an outcome, and does not halt the node.
 *
 * Proof: `test/domain/replication/apply/Applier.test.ts`.
 */

import type { ResealOutcome } from "../../encryption/RewriteCommand.ts"
import type { SidecarOutcome } from "../../encryption/SidecarState.ts"
import type { RegisterOutcome } from "../../encryption/WriterRegistry.ts"
import type { AccessOutcome } from "../../membership/grants/Access.ts"
import type { LevelOutcome } from "../../membership/level/Level.ts"
import type { MembershipOutcome } from "../../membership/members/Members.ts"
import type * as LeaseTable from "../../store/lease/LeaseTable.ts"
import type { SequenceForgotten, SessionUnknown } from "../../store/session/Errors.ts"
import type * as SessionTable from "../../store/session/SessionTable.ts"

export type AppliedOutcome =
  /** The empty entry that a new leader appends first. */
  | { readonly _tag: "Noop" }
  /** The outcome of each request, in the order of the batch. */
  | { readonly _tag: "Results"; readonly results: ReadonlyArray<RequestOutcome> }
  | { readonly _tag: "SessionOpened"; readonly outcome: SessionTable.OpenOutcome }
  | { readonly _tag: "SessionsExpired"; readonly count: number }
  /**
   * The outcome of an encryption command. Every replica reaches the same outcome, even for a refused command.
   */
  | { readonly _tag: "Encryption"; readonly outcome: SidecarOutcome }
  | { readonly _tag: "Registration"; readonly outcome: RegistrationOutcome }
  | { readonly _tag: "Membership"; readonly outcome: MembershipOutcome }
  | { readonly _tag: "Level"; readonly outcome: LevelOutcome }
  | { readonly _tag: "Access"; readonly outcome: AccessOutcome }
  | { readonly _tag: "Resealing"; readonly outcome: ResealOutcome }
  | { readonly _tag: "HistoryKept" }
  | { readonly _tag: "RevisionRaised" }
  | { readonly _tag: "Purged" }
  | { readonly _tag: "LeaseGranted"; readonly outcome: LeaseTable.GrantOutcome }
  | { readonly _tag: "LeasesEnded"; readonly count: number }
  | { readonly _tag: "KeysExpired"; readonly count: number }
  | { readonly _tag: "LeaseTimesRecorded" }
  | { readonly _tag: "KeysDated" }

/**
 * The state machine's result for one request. A retried write gets the stored result of its first attempt. If
 * the session no longer has that result, the retry gets a `SessionRefusal`.
 */
export type RequestOutcome = Uint8Array | SessionRefusal

/**
 * Why a write in a client session was rejected. A session ensures that no write is applied twice. If the
 * reason is `SequenceForgotten`, an earlier attempt might have been applied.
 */
export type SessionRefusal = SessionUnknown | SequenceForgotten

/** The outcome of a registration. `KeyUnknown` means that the key is not a raft DEK of this cluster. */
export type RegistrationOutcome = RegisterOutcome | { readonly _tag: "KeyUnknown" }

/** Returns the total size of the results in an outcome. */
export function answerBytesOf(outcome: AppliedOutcome): number {
  if (outcome._tag !== "Results") return 0
  let bytes = 0
  for (const result of outcome.results) if (result instanceof Uint8Array) bytes += result.length
  return bytes
}
