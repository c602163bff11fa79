/** A reader throws at a row with a wrong checksum. Each way to load the state returns that as a failure. */
import * as Result from "effect/Result"
import { expect, it } from "vitest"
import { RecordCorrupted } from "../../../../src/domain/base/bytes/Errors.ts"
import {
  appliedOf,
  cutoverOf,
  load,
  loadHead
} from "../../../../src/domain/replication/apply/ReplicatedState.ts"
import { groupId } from "../../../support/SnapshotStates.ts"

const throwing = (error: Error) => {
  const read = () => {
    throw error
  }
  return { get: read, range: read }
}

it.for(Object.entries({ appliedOf, cutoverOf, loadHead, load }))(
  "the state loader %s returns a failure if the store's reader throws RecordCorrupted, and rethrows any other error",
  ([, read]) => {
    const damage = new RecordCorrupted({ record: "sidecar", groupId, reason: "checksumMismatch" })
    expect(read(throwing(damage), groupId)).toEqual(Result.fail(damage))
    expect(() => read(throwing(new TypeError("bug")), groupId)).toThrow("bug")
  }
)
