/**
 * The errors of writes that are made in a session. All but `SequenceOutOfRange` come from the state machine.
 *
 * Proof: `test/domain/store/session/SessionTable.test.ts`, `test/domain/encryption/Errors.test.ts`.
 */
import * as Schema from "effect/Schema"
import * as ReadableError from "../../ReadableError.ts"

/** The session has expired, or was never opened. */
export class SessionUnknown extends ReadableError.WithSchema<SessionUnknown>()("SessionUnknown", {
  sessionId: Schema.String
}) {
  override get message() {
    return `there is no session ${this.sessionId}; open a new session. If the answer to a write was lost, read the affected keys before you repeat the write`
  }
}

/**
 * The write is too old: the session has dropped its result, and cannot tell whether the write was applied.
 */
export class SequenceForgotten extends ReadableError.WithSchema<SequenceForgotten>()(
  "SequenceForgotten",
  { sessionId: Schema.String, sequence: Schema.Int, floor: Schema.Int }
) {
  override get message() {
    return `session ${this.sessionId} no longer has the result of write ${this.sequence} (it dropped the results up to write ${this.floor}), so the write may or may not have been applied. Read the affected keys before you repeat the write. To avoid this error, send fewer writes at the same time`
  }
}

/** The cluster has the maximum of 4,096 open sessions, or this client has its maximum of 1,024. */
export class TooManySessions extends ReadableError.WithSchema<TooManySessions>()(
  "TooManySessions",
  {
    sessionsMax: Schema.Int
  }
) {
  override get message() {
    return `${this.sessionsMax} sessions are open, which is the limit; share sessions between clients, or wait until idle sessions expire`
  }
}

/** The write's sequence number is outside the range from 1 to 2^53 − 1. The write was not proposed. */
export class SequenceOutOfRange extends ReadableError.WithSchema<SequenceOutOfRange>()(
  "SequenceOutOfRange",
  { sequence: Schema.Number }
) {
  override get message() {
    return `a write's sequence number must be between 1 and ${Number.MAX_SAFE_INTEGER}, but is ${this.sequence}; start at 1 and add 1 for each write`
  }
}
