/** Why a log in a database of yours does not do what it is asked (SPEC §25). */
import * as Schema from "effect/Schema"

const Position = Schema.Struct({ term: Schema.Int, index: Schema.Int })

/** Another process leads this log; nothing that was asked is done, unless it had been asked before. */
export class SharedLogFenced extends Schema.TaggedError<SharedLogFenced>()("SharedLogFenced", {
  log: Schema.String,
  /** Who leads now, and in which term. */
  leader: Schema.String,
  term: Schema.Int
}) {
  override get message() {
    return `the log ${this.log} was opened elsewhere, by ${this.leader} in term ${this.term}; what this process has not acknowledged may be lost, and it has to open the log again to go on`
  }
}

/** A log is moved to a place that has one. */
export class SharedLogInUse extends Schema.TaggedError<SharedLogInUse>()("SharedLogInUse", {
  log: Schema.String
}) {
  override get message() {
    return `the database has a log ${this.log} already, and nothing is overwritten; choose another name`
  }
}

/** It is not whole yet. */
export class SharedLogMoving extends Schema.TaggedError<SharedLogMoving>()("SharedLogMoving", {
  leader: Schema.String
}) {
  override get message() {
    return "this log is being moved here from a directory, and is not whole yet; start the program that has that directory, which goes on or begins anew"
  }
}

/** What is asked for is in no entry any more, but in the newest snapshot. */
export class SharedLogTrimmed extends Schema.TaggedError<SharedLogTrimmed>()("SharedLogTrimmed", {
  log: Schema.String,
  after: Position,
  trimmed: Position
}) {
  override get message() {
    return `the log ${this.log} begins after entry ${this.trimmed.index}, and was asked for what follows ${this.after.index}; begin with its newest snapshot`
  }
}

/** The database has gone back to an earlier moment: a backup, or a standby that was behind. */
export class SharedLogRolledBack extends Schema.TaggedError<SharedLogRolledBack>()(
  "SharedLogRolledBack",
  {
    log: Schema.String,
    /** It, or what was written with it, was there and is not, or is another one. */
    seen: Position,
    /** The last entry now. */
    last: Position
  }
) {
  override get message() {
    return `the database has lost what it had confirmed of the log ${this.log}: there was entry ${this.seen.index} of term ${this.seen.term} and what was written with it, and now the last entry is ${this.last.index} of term ${this.last.term}; nothing is written, so that no second history begins: bring back the database that has it all, or remove the state that has seen it`
  }
}

/** Whether something was written is open; a repeat does no harm. */
export class SharedLogUnavailable extends Schema.TaggedError<SharedLogUnavailable>()(
  "SharedLogUnavailable",
  { log: Schema.String, operation: Schema.String, cause: Schema.Defect() }
) {
  override get message() {
    return `the database of the log ${this.log} has not answered (${this.operation}): ${String(this.cause)}`
  }
}

/** A later release has made the tables. */
export class SharedLogFormatUnknown extends Schema.TaggedError<SharedLogFormatUnknown>()(
  "SharedLogFormatUnknown",
  {
    /** What their names begin with. */
    prefix: Schema.String,
    format: Schema.Int,
    /** The newest that this release knows. */
    known: Schema.Int
  }
) {
  override get message() {
    return `the tables ${this.prefix}_… have format ${this.format}, and this release knows formats up to ${this.known}; run the release that has made them, or a later one`
  }
}

/** Nothing was changed. */
export class LogMoveRefused extends Schema.TaggedError<LogMoveRefused>()("LogMoveRefused", {
  reason: Schema.Literals(["notAlone", "notReady", "notSealed", "overtaken", "database"]),
  detail: Schema.optional(Schema.String)
}) {
  override get message() {
    return `the log was not moved: ${advice[this.reason]}${this.detail === undefined ? "" : `: ${this.detail}`}`
  }
}

const advice = {
  notAlone: "other members have it too; remove them from the cluster first",
  notReady: "this node does not lead yet; try again",
  notSealed:
    "the option sealing is set, and the log is not encrypted; encrypt it with EncryptionAdmin and Cutover first",
  overtaken: "it forgot entries that were not copied yet; try again",
  database: "the database has refused it"
} as const
