/** Bugs to plant in `SharedLog`, each with the contract case that must detect it. */
import * as Effect from "effect/Effect"
import type { Statements } from "../../../../src/layers/replication/postgres/Statements.ts"
import type { Log } from "../../../contracts/SharedLogWriter.ts"

/** Replaces `text` in a statement. Statements that do not contain `text` are unchanged. */
export interface StatementBug {
  readonly rule: string
  readonly text: string
  readonly instead: string
  readonly noticedBy: string
}

const anybody = "head.name = $1 AND $2::int8 > 0 AND $3::text <> ''"
const leader = "head.name = $1 AND head.term = $2 AND head.leader = $3"

/** In the order of the statements. */
export const statementBugs: ReadonlyArray<StatementBug> = [
  {
    rule: "a new leader must have a higher term than the current leader",
    text: "WHERE head.term <= $4::int8",
    instead: "WHERE head.term <= excluded.term AND $4::int8 >= 0",
    noticedBy: "lets exactly one of twenty competing processes lead"
  },
  {
    rule: "repeating a successful `lead` call changes nothing",
    text: "CASE WHEN head.term = excluded.term THEN head.commits ELSE 0 END",
    instead: "0",
    noticedBy: "keeps the same leader and term if `lead` is repeated"
  },
  {
    rule: "only the leader appends",
    text: `WHERE ${leader} AND head.commits = $4::int8 - 1`,
    instead: `WHERE ${anybody} AND $4::int8 > 0`,
    noticedBy: "refuses the writes of a replaced leader, and stores none of them"
  },
  {
    rule: "a repeated append is stored only once",
    text: "AND head.commits = $4::int8 - 1",
    instead: "AND $4::int8 > 0",
    noticedBy: "ignores a repeated append that arrives after later appends"
  },
  {
    rule: "an append must directly follow the last stored entry",
    text: "AND head.last_term = $5::int8 AND head.last_index = $6::int8",
    instead: "AND $5::int8 >= 0 AND $6::int8 >= 0",
    noticedBy: "reports a rollback even if a late retry repeats the lost takeover"
  },
  {
    rule: "a read of entries respects its size limit",
    text: "ON page.bytes <= $3::int8 OR",
    instead: "ON $3::int8 > 0 OR",
    noticedBy: "returns pages of a bounded size, with at least one entry"
  },
  {
    rule: "a read returns at least one entry, even if that entry exceeds the size limit",
    text: `OR page."index" = $2 + 1`,
    instead: "",
    noticedBy: "returns pages of a bounded size, with at least one entry"
  },
  {
    rule: "a move deletes only the rows of its own log",
    text: "WHERE log IN (SELECT name FROM emptied)",
    instead: "WHERE EXISTS (SELECT name FROM emptied)",
    noticedBy:
      "neither reads nor changes another log that has the same leader, indexes and snapshots"
  },
  {
    rule: "only the current leader can save a snapshot",
    text: `WHERE ${leader} AND head.snapshot_index < $6`,
    instead: `WHERE ${anybody} AND head.snapshot_index < $6`,
    noticedBy: "refuses a snapshot and a trim from a replaced leader"
  },
  {
    rule: "a snapshot is accepted only if the database has the entries that it covers",
    text: "AND head.last_index >= $6",
    instead: "",
    noticedBy: "refuses a snapshot of entries that the database has lost"
  }
]

/** Each of these lets an old primary confirm a lead. `Standby.test.ts` detects them. */
export const standbyBugs: ReadonlyArray<Omit<StatementBug, "noticedBy">> = [
  { rule: "confirming the leader locks the log's row", text: "FOR NO KEY UPDATE", instead: "" },
  {
    rule: "the SQL client receives PostgreSQL's warning of the cancellation",
    text: "'warning'",
    instead: "'error'"
  }
]

/** Removes one guard against late statements. `LateStatements.test.ts` detects these bugs. */
export interface LateBug {
  readonly rule: string
  readonly kind: keyof Statements
  /** Returns the statement to send, or `undefined` to send nothing. */
  readonly change: (statement: string, isRepeat: boolean) => string | undefined
  /** The case that detects the bug, if the seeded story does not. */
  readonly noticedBy?: string
  /** How the test must fail. */
  readonly harm: RegExp
}

const replace = (text: string, instead: string) => (statement: string) =>
  statement.replace(text, () => instead)
const neverRepeat: LateBug["change"] = (statement, isRepeat) => (isRepeat ? undefined : statement)
const lostData = /has lost committed data/
const plaintext = /plaintext has returned/

export const lateBugs: ReadonlyArray<LateBug> = [
  {
    rule: "a takeover fails if the log's term has risen since the process read it",
    kind: "lead",
    change: replace("head.term <= $4::int8", "head.term < excluded.term AND $4::int8 >= 0"),
    harm: /was opened elsewhere/
  },
  {
    rule: "the statement that empties a log before its move to the database has no effect in a later term",
    kind: "begin",
    change: replace("head.term = $2", "$2::int8 > 0"),
    harm: lostData
  },
  {
    rule: "a snapshot chunk is stored only if its snapshot is newer than the current snapshot",
    kind: "savePiece",
    change: replace("head.snapshot_index < $7::int8", "$7::int8 > 0"),
    harm: /a piece of another snapshot is left/
  },
  {
    rule: "a deletion of snapshot chunks affects only the snapshots that it lists",
    kind: "removePieces",
    change: replace("old.snapshot = ANY($4::text[])", "$4::text[] IS NOT NULL"),
    harm: lostData
  },
  {
    rule: "the chunks of the current snapshot are never deleted",
    kind: "removePieces",
    change: replace("AND head.snapshot <> old.snapshot", ""),
    noticedBy:
      "the deletion of an old snapshot arrives after a database rollback has made that snapshot current again",
    harm: /lacks a piece/
  },
  {
    rule: "the unanswered final statement of a snapshot save is sent again before the next save",
    kind: "countSnapshot",
    change: neverRepeat,
    noticedBy: "the final statement of an abandoned snapshot save arrives during the next save",
    harm: lostData
  },
  {
    rule: "the unanswered final statement of a snapshot save is sent again before that snapshot's chunks are deleted",
    kind: "countSnapshot",
    change: neverRepeat,
    noticedBy:
      "an abandoned snapshot save commits while leftover snapshot chunks are being deleted",
    harm: /lacks a piece/
  },
  {
    rule: "the final statement of a snapshot save waits for uncommitted inserts of chunks",
    kind: "countSnapshot",
    change: replace(" FOR UPDATE", ""),
    noticedBy:
      "the insert of a plaintext snapshot chunk is still uncommitted while a newer snapshot is being saved",
    harm: plaintext
  },
  {
    rule: "the insert of a snapshot chunk locks the log's row",
    kind: "savePiece",
    change: replace(" FOR KEY SHARE", ""),
    noticedBy: "the insert of a plaintext snapshot chunk stalls until a newer snapshot is saved",
    harm: plaintext
  }
]

export interface LogBug {
  readonly rule: string
  readonly plant: (log: Log) => Log
  readonly noticedBy: string
}

export const logBugs: ReadonlyArray<LogBug> = [
  {
    rule: "an append by a replaced leader fails",
    plant: (log) => ({
      ...log,
      append: (append) => Effect.catchTag(log.append(append), "SharedLogFenced", () => Effect.void)
    }),
    noticedBy: "refuses the writes of a replaced leader, and stores none of them"
  },
  {
    rule: "a leader learns that the database was rolled back",
    plant: (log) => ({
      ...log,
      append: (append) =>
        Effect.catchTag(log.append(append), "SharedLogRolledBack", () => Effect.void)
    }),
    noticedBy: "fails the leader's next append if the database has lost an entry"
  },
  {
    rule: "a reader learns that the database was rolled back",
    plant: (log) => ({
      ...log,
      read: (options) =>
        Effect.catchTag(log.read(options), "SharedLogRolledBack", () =>
          Effect.map(log.head, (head) => ({ head, entries: [] }))
        )
    }),
    noticedBy: "reports a rollback to the old leader and to readers after a new leader has written"
  },
  {
    rule: "an unanswered write is not reported as done",
    plant: (log) => ({
      ...log,
      append: (append) =>
        Effect.catchTag(log.append(append), "SharedLogUnavailable", () => Effect.void)
    }),
    noticedBy: "stores a retried append once, whether the write or its answer was lost"
  }
]
