/**
 * Determines which log entries are sealed (SPEC §11). Use this module when you read a node's Raft log outside
 * the engine.
 *
 * A `normal` entry is sealed if it comes after the cutover marker. This module never guesses from the entry's
 * bytes. The marker might be in the log but not applied yet, so this module replays the unapplied encryption
 * commands in memory.
 * Proof: `test/domain/encryption/audit/LogAudit.test.ts`, `test/e2e/Admin.test.ts`.
 */
import * as Result from "effect/Result"
import type { ClusterId, KeyId, LogIndex, Revision } from "../../Ids.ts"
import type * as ReplicatedState from "../../replication/apply/ReplicatedState.ts"
import * as ProposalEnvelope from "../../replication/log/ProposalEnvelope.ts"
import type { Entry } from "../../replication/raft/Entry.ts"
import * as Command from "../Command.ts"
import * as Envelope from "../Envelope.ts"
import * as SidecarState from "../SidecarState.ts"

/** Tracks the encryption state while a caller reads the log, starting at the applied index. Mutable. */
export class EntrySealing {
  readonly appliedIndex: LogIndex
  private readonly revision: Revision
  private sidecar: SidecarState.SidecarState

  constructor(state: ReplicatedState.Head | undefined) {
    this.appliedIndex = state?.applied.index ?? (0 as LogIndex)
    this.revision = state?.applied.revision ?? (0 as Revision)
    // If no state was passed in, start from an empty sidecar. Any cluster id will do, because the id does not
    // affect which entries are sealed.
    this.sidecar = state?.sidecar ?? SidecarState.initial("0".repeat(32) as ClusterId)
  }

  /** Returns true if the entry is sealed. Call this for every entry above the applied index, in order. */
  passed({ data, index, kind }: Entry): boolean {
    if (kind !== "normal") return false
    if (SidecarState.isEntrySealed(this.sidecar, index)) return true
    const body = index > this.appliedIndex ? ProposalEnvelope.bodyOf(data) : undefined
    const command = body && Result.getOrUndefined(Command.decode(body))
    if (command !== undefined) {
      // `this.revision` may be outdated. That is harmless, because the revision does not affect which log
      // entries are sealed.
      const at = { index, revision: this.revision }
      this.sidecar = SidecarState.apply(this.sidecar, command, at).state
    }
    return false
  }
}

/** Returns the data key id from a sealed entry's header, or 0 if the entry is too short. */
export const keyIdOf = ({ data }: Entry): KeyId =>
  Envelope.keyIdOf(ProposalEnvelope.bodyOf(data) ?? new Uint8Array())
