/**
 * Decides whether a data key can be rotated, or has been rotated already. The leader makes this decision from
 * its applied state (SPEC §18).
 *
 * Each request says which key to replace, and only an active key can be replaced. After the rotation that key
 * is no longer active, so a retry or a concurrent request does not rotate again.
 *
 * The active key can change between the leader's decision and the moment when the command is applied. So the
 * state machine checks again that the key is still active (`SidecarState.rotate`).
 * Proof: `Rotation.test.ts`.
 */
import type { KeyId, LogIndex } from "../Ids.ts"
import * as Limits from "../Limits.ts"
import type { KeyPurpose } from "./DataKey.ts"
import { CutoverInFlight, DekUnknown, EncryptionNotBootstrapped, TooManyDeks } from "./Errors.ts"
import { keyOf, type SidecarState } from "./SidecarState.ts"

export interface Facts {
  readonly sidecar: SidecarState
  /** True while a cutover (the switch to an encrypted log) has paused user writes. */
  readonly isBarrierClosed: boolean
}

export interface RotationRequest {
  readonly purpose: KeyPurpose
  /** The data key to replace. */
  readonly replaces: KeyId
}

/** The result of a rotation: the data key that is now active instead of the replaced key. */
export interface Rotated {
  /** The key that is active now. */
  readonly keyId: KeyId
  /** The index of the log entry that added the active key. */
  readonly index: LogIndex
}

/** Why the leader does not propose a rotation. */
export type Refusal = EncryptionNotBootstrapped | DekUnknown | TooManyDeks | CutoverInFlight

export type Decision =
  | { readonly _tag: "Rotate" }
  | ({ readonly _tag: "AlreadyRotated" } & Rotated)
  | { readonly _tag: "Refused"; readonly refusal: Refusal }

export function decide(
  { isBarrierClosed, sidecar }: Facts,
  { purpose, replaces }: RotationRequest
): Decision {
  if (sidecar.active[purpose] === 0) return refuse(new EncryptionNotBootstrapped({}))
  if (keyOf(sidecar, replaces)?.purpose !== purpose) {
    return refuse(new DekUnknown({ purpose, keyId: replaces }))
  }
  const keyId = sidecar.active[purpose]
  const successor = keyId === replaces ? undefined : keyOf(sidecar, keyId)
  if (successor !== undefined)
    return { _tag: "AlreadyRotated", keyId, index: successor.createdIndex }
  if (sidecar.keys.length >= Limits.dataKeysMax) {
    return refuse(new TooManyDeks({ countMax: Limits.dataKeysMax }))
  }
  // The cutover marker contains the id of the active raft key. Rotating that key during the cutover would
  // invalidate the marker, and the cutover would have to start again.
  if (purpose === "raft" && isBarrierClosed) return refuse(new CutoverInFlight({}))
  return { _tag: "Rotate" }
}

const refuse = (refusal: Refusal): Decision => ({ _tag: "Refused", refusal })
