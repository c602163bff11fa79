/**
 * Extracts the payload of a committed entry (SPEC §11). The entry's data is a proposal envelope, which holds
 * a proposal id and a body. The body is sealed if and only if the entry's index is above the cutover index.
 * Proof: `Applier.test.ts`.
 */
import * as Result from "effect/Result"
import type { KeyLookup } from "../encryption/Envelope.ts"
import * as RaftEnvelope from "../encryption/RaftEnvelope.ts"
import * as Sidecar from "../encryption/SidecarState.ts"
import type { GroupId } from "../Ids.ts"
import * as Payload from "../log/Payload.ts"
import * as ProposalEnvelope from "../log/ProposalEnvelope.ts"
import type { Entry } from "../raft/Entry.ts"
import type { Counters } from "../telemetry/Counters.ts"
import { failed } from "./ApplyErrorMapping.ts"

export interface Opening {
  readonly groupId: GroupId
  readonly keys: KeyLookup
  readonly counters: Counters
}

/** Decrypts and decodes the payload. Throws an `ApplyFailure`, which halts the node at this entry. */
export function open(
  entry: Entry,
  sidecar: Sidecar.SidecarState,
  { counters, groupId, keys }: Opening
): Payload.Payload {
  const { index, term } = entry
  const envelope = ProposalEnvelope.decode(entry.data)
  if (Result.isFailure(envelope)) {
    throw failed(entry, groupId, "badEnvelope", envelope.failure.message)
  }
  let { body } = envelope.success
  if (Sidecar.isEntrySealed(sidecar, index)) {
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
