/**
 * The failures of the log environment. Each of them stops the node (SPEC §8, §11).
 *
 * Proof: `test/domain/Explanation.test.ts`, `test/layers/storage/LmdbFailure.test.ts`.
 */
import * as Schema from "effect/Schema"
import { adviceOnWrite, damageAdvice } from "../../base/bytes/Errors.ts"
import * as Explanation from "../../Explanation.ts"
import * as ReadableError from "../../ReadableError.ts"
import { SharedLogFenced } from "../postgres/Errors.ts"

/** A log entry is missing, fails its checksum or cannot be decoded. */
export class LogCorrupted extends ReadableError.WithSchema<LogCorrupted>()("LogCorrupted", {
  groupId: Schema.Int,
  index: Schema.Int,
  reason: Schema.Literals(["truncated", "checksumMismatch", "badKind", "outOfRange", "missing"])
}) {
  /** The finding and the advice that make up the message. */
  get explanation(): Explanation.Explanation {
    const finding = `log entry ${this.index} of group ${this.groupId} is damaged (${this.reason})`
    return { finding, advice: [damageAdvice] }
  }
}

const isDatabaseError = (cause: unknown): cause is Error =>
  cause instanceof Error && cause.name.startsWith("SharedLog")

/** A write to the log environment failed. It is unknown whether the data reached the disk. */
export class LogWriteFailure extends ReadableError.WithSchema<LogWriteFailure>()(
  "LogWriteFailure",
  {
    operation: Schema.String,
    cause: Schema.Defect()
  }
) {
  override get message(): string {
    const cause = rootCauseOf(this)
    // If the log is in a database, the database's error already says what to do.
    if (isDatabaseError(cause)) return `the node is stopping: ${cause.message}`
    const finding = `the log could not be written (${this.operation}): ${String(cause)}`
    return Explanation.format({ finding, advice: adviceOnWrite(cause) })
  }
}

/**
 * Returns the failure to report. If a write failed because another process has taken over the shared log,
 * returns the underlying `SharedLogFenced`. Reporting `LogWriteFailure` would wrongly suggest a disk fault.
 */
export function preferFenced<E>(failure: E): E | SharedLogFenced {
  const cause = rootCauseOf(failure)
  return cause instanceof SharedLogFenced ? cause : failure
}

/** Returns the original cause of a failure. One `LogWriteFailure` can wrap another, so this recurses. */
const rootCauseOf = (failure: unknown): unknown =>
  failure instanceof LogWriteFailure ? rootCauseOf(failure.cause) : failure
