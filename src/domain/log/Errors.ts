/** What can go wrong with the log environment. All of it stops the node (SPEC §8, §11). */
import * as Schema from "effect/Schema"
import { SharedLogFenced } from "../database-log/Errors.ts"

/** A record of the log environment does not have the checksum of what it should be. */
export class LogCorrupted extends Schema.TaggedError<LogCorrupted>()("LogCorrupted", {
  groupId: Schema.Int,
  index: Schema.Int,
  reason: Schema.Literals(["truncated", "checksumMismatch", "badKind", "outOfRange", "missing"])
}) {
  override get message() {
    return `log entry ${this.index} of group ${this.groupId} is damaged (${this.reason}); restore this node from its peers, or the cluster from a backup`
  }
}

const isOfDatabase = (cause: unknown): cause is Error =>
  cause instanceof Error && cause.name.startsWith("SharedLog")

/** A write to the log environment failed; what it held may or may not be on disk. */
export class LogWriteFailure extends Schema.TaggedError<LogWriteFailure>()("LogWriteFailure", {
  operation: Schema.String,
  cause: Schema.Defect()
}) {
  override get message(): string {
    const cause = rootCauseOf(this)
    // Where the log is in a database, the database says what to do.
    if (isOfDatabase(cause)) return `the node stops: ${cause.message}`
    return `the log could not be written (${this.operation}): ${String(cause)}; the node stops, check the disk and restart it`
  }
}

/** The failure to report: a log that was opened elsewhere is not a fault of the disk. */
export function unwrapFenced<E>(failure: E): E | SharedLogFenced {
  const cause = rootCauseOf(failure)
  return cause instanceof SharedLogFenced ? cause : failure
}

/** The log environment wraps the failure of its backend, which may be a `LogWriteFailure` already. */
const rootCauseOf = (failure: unknown): unknown =>
  failure instanceof LogWriteFailure ? rootCauseOf(failure.cause) : failure
