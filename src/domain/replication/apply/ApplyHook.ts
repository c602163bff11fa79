/**
 * The apply hook decrypts a committed entry if and only if its index is above the cutover index (SPEC §11).
 * The entry's bytes never decide, so plaintext cannot pass after the cutover. Proof: `Applier.test.ts`.
 */
import * as Result from "effect/Result"
import type { Counters } from "../../base/telemetry/Counters.ts"
import type { KeyLookup } from "../../encryption/Envelope.ts"
import * as RaftEnvelope from "../../encryption/RaftEnvelope.ts"
import * as SidecarState from "../../encryption/SidecarState.ts"
import type { GroupId } from "../../Ids.ts"
import * as Payload from "../log/Payload.ts"
import * as ProposalEnvelope from "../log/ProposalEnvelope.ts"
import type { Entry } from "../raft/Entry.ts"
import { failed } from "./ApplyErrorMapping.ts"

interface Parts {
  readonly groupId: GroupId
  readonly keys: KeyLookup
  readonly counters: Counters
}

/**
 * Extracts the payload from the entry's proposal envelope, which holds a proposal id and a body. Throws an
 * `ApplyFailure`, such as `RaftUnwrapFailed`, which halts the node at this entry.
 */
export function openPayload(
  entry: Entry,
  sidecar: SidecarState.SidecarState,
  { counters, groupId, keys }: Parts
): Payload.Payload {
  const { index, term } = entry
  const envelope = ProposalEnvelope.decode(entry.data)
  if (Result.isFailure(envelope)) {
    throw failed(entry, groupId, "badEnvelope", envelope.failure.message)
  }
  let { body } = envelope.success
  if (SidecarState.isEntrySealed(sidecar, index)) {
    const plaintext = RaftEnvelope.open({ keys, groupId, term, index }, body)
    if (Result.isFailure(plaintext)) counters.openFailures.raft[plaintext.failure.reason] += 1
    body = Result.getOrThrow(plaintext)
    counters.opens.raft += 1
  }
  const payload = Payload.decode(body)
  if (Result.isSuccess(payload)) return payload.success
  const { _tag, message } = payload.failure
  throw failed(entry, groupId, _tag === "UnknownOpcode" ? "unknownOpcode" : "malformed", message)
}
