/** Bugs to plant in `SharedLog`, each with the contract case that must detect it. */
import * as Effect from "effect/Effect"
import type { Log } from "../../contracts/SharedLogWriter.ts"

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
    rule: "a lead is in a later term",
    text: "WHERE head.term < excluded.term",
    instead: "WHERE head.term <= excluded.term",
    noticedBy: "lets one lead of twenty that want to at once"
  },
  {
    rule: "a lead that is asked for again is the same",
    text: "CASE WHEN head.term = excluded.term THEN head.commits ELSE 0 END",
    instead: "0",
    noticedBy: "is the same lead when it is asked for again"
  },
  {
    rule: "only who leads appends",
    text: `WHERE ${leader} AND head.commits = $4::int8 - 1`,
    instead: `WHERE ${anybody} AND $4::int8 > 0`,
    noticedBy: "refuses an old leader that had paused, and keeps nothing of it"
  },
  {
    rule: "an append counts once",
    text: "AND head.commits = $4::int8 - 1",
    instead: "AND $4::int8 > 0",
    noticedBy: "changes nothing when a repeat comes after later appends"
  },
  {
    rule: "an append follows the last entry",
    text: "AND head.last_term = $5::int8 AND head.last_index = $6::int8",
    instead: "AND $5::int8 >= 0 AND $6::int8 >= 0",
    noticedBy: "tells a leader whose lead is lost and asked for again"
  },
  {
    rule: "a page has a bounded size",
    text: "ON page.bytes <= $3::int8 OR",
    instead: "ON $3::int8 > 0 OR",
    noticedBy: "gives pages of a bounded size, with an entry at least"
  },
  {
    rule: "a page has an entry at least",
    text: `OR page."index" = $2 + 1`,
    instead: "",
    noticedBy: "gives pages of a bounded size, with an entry at least"
  },
  {
    rule: "a snapshot counts only if its writer leads",
    text: `WHERE ${leader} AND head.snapshot_index < $6`,
    instead: `WHERE ${anybody} AND head.snapshot_index < $6`,
    noticedBy: "takes neither a snapshot nor a trim of an old leader"
  },
  {
    rule: "a snapshot counts only if its entries are there",
    text: "AND head.last_index >= $6",
    instead: "",
    noticedBy: "takes no snapshot of entries that the database has lost"
  },
  {
    rule: "the pieces of the newest snapshot stay",
    text: "AND head.snapshot <> old.snapshot",
    instead: "",
    noticedBy: "keeps a snapshot of any size and shape"
  }
]

/** Each of these lets an old primary confirm a lead. `Standby.test.ts` detects them. */
export const standbyBugs: ReadonlyArray<Omit<StatementBug, "noticedBy">> = [
  { rule: "a confirmation locks the row", text: "FOR NO KEY UPDATE", instead: "" },
  { rule: "the warning of a cancelled wait arrives", text: "'warning'", instead: "'error'" }
]

export interface LogBug {
  readonly rule: string
  readonly plant: (log: Log) => Log
  readonly noticedBy: string
}

export const logBugs: ReadonlyArray<LogBug> = [
  {
    rule: "who is fenced learns it",
    plant: (log) => ({
      ...log,
      append: (append) => Effect.catchTag(log.append(append), "SharedLogFenced", () => Effect.void)
    }),
    noticedBy: "refuses an old leader that had paused, and keeps nothing of it"
  },
  {
    rule: "a leader learns that the database went back",
    plant: (log) => ({
      ...log,
      append: (append) =>
        Effect.catchTag(log.append(append), "SharedLogRolledBack", () => Effect.void)
    }),
    noticedBy: "tells a leader that goes on that the database went back"
  },
  {
    rule: "a reader learns that the database went back",
    plant: (log) => ({
      ...log,
      read: (options) =>
        Effect.catchTag(log.read(options), "SharedLogRolledBack", () =>
          Effect.map(log.head, (head) => ({ head, entries: [] }))
        )
    }),
    noticedBy: "tells all of them also when another has led meanwhile, and begins no second history"
  },
  {
    rule: "what was not answered is not answered as done",
    plant: (log) => ({
      ...log,
      append: (append) =>
        Effect.catchTag(log.append(append), "SharedLogUnavailable", () => Effect.void)
    }),
    noticedBy: "writes once what is repeated, whatever was lost"
  }
]
