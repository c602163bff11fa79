/** The result of applying one entry, as its proposer receives it. Refusals are outcomes too (SPEC §11). */

import type { ResealOutcome } from "../encryption/ResealCommand.ts"
import type { SidecarOutcome } from "../encryption/SidecarState.ts"
import type { RegisterOutcome } from "../encryption/WriterRegistry.ts"
import type { AccessOutcome } from "../grants/Access.ts"
import type * as LeaseTable from "../lease/LeaseTable.ts"
import type { LevelOutcome } from "../level/Level.ts"
import type { MembershipOutcome } from "../members/Members.ts"
import type { SequenceForgotten, SessionUnknown } from "../session/Errors.ts"
import type * as SessionTable from "../session/SessionTable.ts"

export type AppliedOutcome =
  /** A leader's first entry. */
  | { readonly _tag: "Noop" }
  /** The outcome of each request, in the order of the batch. */
  | { readonly _tag: "Results"; readonly results: ReadonlyArray<RequestOutcome> }
  | { readonly _tag: "SessionOpened"; readonly outcome: SessionTable.OpenOutcome }
  | { readonly _tag: "SessionsExpired"; readonly count: number }
  /** A change of the encryption state, or its deterministic refusal. */
  | { readonly _tag: "Encryption"; readonly outcome: SidecarOutcome }
  | { readonly _tag: "Registration"; readonly outcome: RegistrationOutcome }
  | { readonly _tag: "Membership"; readonly outcome: MembershipOutcome }
  | { readonly _tag: "Level"; readonly outcome: LevelOutcome }
  | { readonly _tag: "Access"; readonly outcome: AccessOutcome }
  | { readonly _tag: "Resealing"; readonly outcome: ResealOutcome }
  | { readonly _tag: "HistoryKept" }
  | { readonly _tag: "LeaseGranted"; readonly outcome: LeaseTable.GrantOutcome }
  | { readonly _tag: "LeasesEnded"; readonly count: number }
  | { readonly _tag: "LeaseTimesRecorded" }
  | { readonly _tag: "KeysDated" }

/** The state machine's result. A repeated write gets the recorded result, or the reason why there is none. */
export type RequestOutcome = Uint8Array | SessionRefusal

/** The write was not applied this time. After `SequenceForgotten` an earlier attempt may have been. */
export type SessionRefusal = SessionUnknown | SequenceForgotten

/** The outcome of a registration. `KeyUnknown` means that it names no raft DEK of this cluster. */
export type RegistrationOutcome = RegisterOutcome | { readonly _tag: "KeyUnknown" }

/** Bytes of the results that the proposers of an entry get. */
export function answerBytesOf(outcome: AppliedOutcome): number {
  if (outcome._tag !== "Results") return 0
  let bytes = 0
  for (const result of outcome.results) if (result instanceof Uint8Array) bytes += result.length
  return bytes
}
