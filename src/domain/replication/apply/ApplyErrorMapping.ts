/**
 * Converts an error thrown during apply into the failure that halts the node at that entry (SPEC §11).
 *
 * The state machine does not know which entry it is applying, so the applier adds the entry's position to the
 * error. A failure of the store is never blamed on the state machine, even if it happens while the state
 * machine is running.
 * Proof: `Applier.test.ts`, `test/layers/store/Replica.test.ts`.
 */

import { EncryptionApplyFailed } from "../../encryption/Errors.ts"
import * as RequiredKey from "../../encryption/RequiredKey.ts"
import type { WrappedKey } from "../../encryption/SidecarState.ts"
import type { GroupId } from "../../Ids.ts"
import { StateWriteFailure } from "../../storage/Errors.ts"
import type { Entry } from "../raft/Entry.ts"
import { ApplyFailed, isApplyFailure } from "./Errors.ts"

/** Carries an error thrown by the state machine up to `asApplyFailure`, which adds the entry's position. */
class MachineThrew {
  readonly thrown: unknown
  constructor(thrown: unknown) {
    this.thrown = thrown
  }
}

/** The Sealog errors that a state machine may throw, each with its `ApplyFailed` reason. */
const reasons: ReadonlyMap<unknown, ApplyFailed["reason"]> = new Map([
  ["Malformed", "malformed"],
  ["ValueCorrupted", "valueCorrupted"],
  ["RecordCorrupted", "recordCorrupted"]
])

const reasonOf = (error: unknown): ApplyFailed["reason"] | undefined =>
  error instanceof Error && "_tag" in error ? reasons.get(error._tag) : undefined

/**
 * Wraps an error in `MachineThrew`, so that the function {@link asApplyFailure} blames the state machine.
 * Sealog's own errors are returned unchanged.
 */
export function thrownByMachine(error: unknown): unknown {
  const isStoreFailure = error instanceof StateWriteFailure || isApplyFailure(error)
  return isStoreFailure || reasonOf(error) !== undefined ? error : new MachineThrew(error)
}

export function failed(
  { index, term }: Entry,
  groupId: GroupId,
  reason: ApplyFailed["reason"],
  detail: string
): ApplyFailed {
  return new ApplyFailed({ groupId, index, term, reason, detail })
}

/**
 * Converts an error to `ApplyFailed` if the state machine threw it, or if it is listed in `reasons`. Returns
 * other errors unchanged.
 */
export function asApplyFailure(error: unknown, entry: Entry, groupId: GroupId): unknown {
  const { index, term } = entry
  if (error instanceof MachineThrew) {
    const { thrown: cause } = error
    const detail = String(cause)
    return new ApplyFailed({ groupId, index, term, reason: "machineThrew", detail, cause })
  }
  if (error instanceof EncryptionApplyFailed && error.missingKeyId !== undefined) {
    return RequiredKey.missing(error.missingKeyId, { groupId, index, term })
  }
  const reason = reasonOf(error)
  if (reason === undefined || !(error instanceof Error)) return error
  return new ApplyFailed({ groupId, index, term, reason, detail: error.message, cause: error })
}

/**
 * Thrown inside a commit when the next entry needs data keys that are not unwrapped yet. The applier then
 * stops before that entry.
 */
export class NeedsKeys {
  readonly keys: ReadonlyArray<WrappedKey>
  constructor(keys: ReadonlyArray<WrappedKey>) {
    this.keys = keys
  }
}

/**
 * Thrown inside a commit when the next entry needs a newer log format. The applier then stops, so that the
 * node can write the new format version to disk before it applies the entry. After that write, earlier
 * releases refuse to open the data directory.
 */
export class NeedsFormat {
  readonly format: number
  constructor(format: number) {
    this.format = format
  }
}
