/**
 * The errors of a log that is stored in the application's database (SPEC §25).
 *
 * Proof: `test/layers/node/SharedNode.test.ts`.
 */
import * as Schema from "effect/Schema"
import * as ReadableError from "../../ReadableError.ts"
import type { Offer } from "./Seat.ts"

const Position = Schema.Struct({ term: Schema.Int, index: Schema.Int })

/**
 * Another process has taken over this log. The call that failed wrote nothing. If that call was a retry, an
 * earlier attempt may have succeeded.
 */
export class SharedLogFenced extends ReadableError.WithSchema<SharedLogFenced>()(
  "SharedLogFenced",
  {
    log: Schema.String,
    /** The name of the process that now writes to the log. The field `term` holds that process's term. */
    leader: Schema.String,
    term: Schema.Int
  }
) {
  override get message() {
    return `the log ${this.log} was opened elsewhere, by ${this.leader} in term ${this.term}, so this process can no longer write to it. Unacknowledged writes may be lost. To continue in this process, open the log again`
  }
}

/** A log cannot be moved to the database, because the database already has a log with that name. */
export class SharedLogInUse extends ReadableError.WithSchema<SharedLogInUse>()("SharedLogInUse", {
  log: Schema.String
}) {
  override get message() {
    return `the database already has a log named ${this.log}, which will not be overwritten; choose another name`
  }
}

/** The log is incomplete, because its move to the database has not finished. */
export class SharedLogMoving extends ReadableError.WithSchema<SharedLogMoving>()(
  "SharedLogMoving",
  {
    leader: Schema.String
  }
) {
  override get message() {
    return "the log in the database is incomplete: a node began to move it there from its data directory, and has not finished. If the move has stopped, run `sealog log move` or that program again"
  }
}

/**
 * The requested entries were deleted from the start of the log. The newest snapshot contains their effects.
 */
export class SharedLogTrimmed extends ReadableError.WithSchema<SharedLogTrimmed>()(
  "SharedLogTrimmed",
  {
    log: Schema.String,
    after: Position,
    trimmed: Position
  }
) {
  override get message() {
    return `cannot read the log ${this.log} after entry ${this.after.index}: the entries up to ${this.trimmed.index} were trimmed (deleted); start from the newest snapshot`
  }
}

/** The database has lost committed data, for example after a restore or a failover to a lagging standby. */
export class SharedLogRolledBack extends ReadableError.WithSchema<SharedLogRolledBack>()(
  "SharedLogRolledBack",
  {
    log: Schema.String,
    /**
     * The position of an entry that the caller saw earlier. The database has since lost or changed either
     * that entry or other data that was committed with it.
     */
    seen: Position,
    /** The current last entry. */
    last: Position
  }
) {
  override get message() {
    return `the database has lost committed data of the log ${this.log}: entry ${this.seen.index} of term ${this.seen.term}, or data written with that entry, is missing. The last entry is now ${this.last.index} of term ${this.last.term}. Writes are refused, because new entries would conflict with the lost ones. Restore the complete database, or accept the loss and set aside this node's local state, which may be the only copy of that data`
  }
}

/** The database did not answer. The outcome of a write is unknown, but it is safe to retry the call. */
export class SharedLogUnavailable extends ReadableError.WithSchema<SharedLogUnavailable>()(
  "SharedLogUnavailable",
  { log: Schema.String, operation: Schema.String, cause: Schema.Defect() }
) {
  override get message() {
    return `cannot use the database of the log ${this.log} (${this.operation}): ${String(this.cause)}`
  }
}

/** The database tables of the log have an unknown format, because a later release created them. */
export class SharedLogFormatUnknown extends ReadableError.WithSchema<SharedLogFormatUnknown>()(
  "SharedLogFormatUnknown",
  {
    /** The prefix of the table names. */
    prefix: Schema.String,
    format: Schema.Int,
    /** The newest format that this release supports. */
    known: Schema.Int
  }
) {
  override get message() {
    return `the log's tables (${this.prefix}_*) have format ${this.format}, but this release supports formats up to ${this.known}; run the release that created the tables, or a later release`
  }
}

/** The move to the database was refused. The log stays in its directory. */
export class LogMoveRefused extends ReadableError.WithSchema<LogMoveRefused>()("LogMoveRefused", {
  reason: Schema.Literals(["notAlone", "notReady", "notSealed", "overtaken", "database"]),
  detail: Schema.optional(Schema.String)
}) {
  override get message() {
    return `the log was not moved: ${advice[this.reason]}${this.detail === undefined ? "" : `: ${this.detail}`}`
  }
}

const advice = {
  notAlone: "the cluster has other members; remove them first, or move a restored backup",
  notReady: "this node is not the leader yet; try again",
  notSealed:
    "it is not encrypted. First run `sealog encryption enable` or NodeProcedures.encryptEverything. To move plaintext, omit the command's KEK, or the `sealing` option",
  overtaken: "the node deleted old log entries before they could be copied; try again",
  database: "the database rejected the move"
} as const

const restore = "restore the database, because the log's rows have been overwritten"
const finish =
  "open the log without the sealing option, and run NodeProcedures.encryptEverything. Until then, a directory of this log can hold plaintext"
const sealingAdvice = {
  noKek: "the program provides no KEK. Provide a KekProvider that has a KEK",
  notCutOver: `it is not encrypted. If it was encrypted before, ${restore}. If it was never encrypted, ${finish}`,
  plaintextEntries: `it has plaintext entries from before its cutover. If the log has opened successfully with the sealing option before, ${restore}. Otherwise, ${finish}`,
  plaintextSnapshot: `its snapshot is plaintext. If the log has opened successfully with the sealing option before, ${restore}. Otherwise, ${finish}`
} as const

/**
 * The node did not start, because its options require a sealed log and the log is not sealed.
 * Proof: `test/layers/node/SharedSealing.test.ts`.
 */
export class SharedLogNotSealed extends ReadableError.WithSchema<SharedLogNotSealed>()(
  "SharedLogNotSealed",
  { reason: Schema.Literals(["noKek", "notCutOver", "plaintextEntries", "plaintextSnapshot"]) }
) {
  override get message() {
    return `cannot open the log as sealed: ${sealingAdvice[this.reason]}`
  }
}

/** The holder of a service's seat must close its node. */
export class SeatLost extends ReadableError.Tagged("SeatLost")<{
  readonly offer: Offer | undefined
}> {
  override get message(): string {
    return this.offer === undefined
      ? "another process has taken the log's seat"
      : `a standby has taken the log's seat, because this instance's cache is ${this.offer.isDamaged ? "damaged or stuck" : "full"}; check its disk`
  }
}

/** A standby could not open the log that the holder serves. */
export class StandbyUnfit extends ReadableError.Tagged("StandbyUnfit")<{
  readonly reason: "level" | "noKek" | "wrongKek"
  readonly level: number
  readonly levelMax: number
}> {
  override get message(): string {
    if (this.reason === "level")
      return `the log has level ${this.level}, but this release reads only levels up to ${this.levelMax}; run the release that serves the log`
    const problem =
      this.reason === "noKek" ? "this instance has no KEK" : "this instance's KEK does not open it"
    return `the log is encrypted, and ${problem}; start the instance with the log's KEK. The running instance is not affected`
  }
}

/** An instance that may not create its log has found none. */
export class SharedLogMissing extends ReadableError.Tagged("SharedLogMissing")<{
  readonly log: string | undefined
}> {
  override get message(): string {
    return `the database has no log ${this.log}; check --database, --database-log and the role's search_path. To create an empty log, start once without --require-intact-log`
  }
}

/** The primary has confirmed that an acknowledged entry of a service's log is gone. */
export class WritesLost extends ReadableError.Tagged("WritesLost")<{
  readonly cause: SharedLogRolledBack
  /**
   * What became of the record in the seat. `skipped`: the instance was starting. `superseded`: another
   * instance has gone on with the log. `unconfirmed`: the database did not answer in time.
   */
  readonly record: "stored" | "skipped" | "superseded" | "unconfirmed"
  /** The value of `--accept-loss` that the next start needs, if the seat shows a loss. */
  readonly entry: string | undefined
}> {
  override get message(): string {
    const { last, log, seen } = this.cause
    return `the database has lost acknowledged writes of the log ${log}: entry ${seen.index} of term ${seen.term} is missing, and the log ends with entry ${last.index} of term ${last.term}${recordTexts[this.record]}`
  }
}

const recordTexts: Readonly<Record<WritesLost["record"], string>> = {
  stored: ". The loss is recorded in the database",
  skipped: "",
  superseded:
    ". This instance cannot record the loss, because another process has gone on with the log",
  unconfirmed:
    ". This instance cannot record the loss, because the database confirms no commit; a new start may not notice the loss"
}
