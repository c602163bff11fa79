/**
 * The PostgreSQL statements of `SharedLogSql` (SPEC §25).
 *
 * Every write is a single statement, so it takes one commit and normally one round trip (see `Isolation.ts`).
 * Each log has one table row (the head), which stores the log's leader and last entry. A write changes that
 * row with a conditional update, so the database runs the writes one at a time. If a write had to wait for
 * the row, PostgreSQL checks the write's conditions again.
 *
 * A copy of any write can arrive late. Every write must follow the rule for late statements in SPEC §25.
 * Proof: `test/layers/replication/postgres/SharedLogSql.test.ts` and
 * `test/layers/replication/postgres/LateStatements.test.ts`, which remove each condition in turn.
 */

import { recordName as seat } from "../../../domain/replication/postgres/Seat.ts"
import { moving } from "../../../services/replication/SharedLog.ts"

/** The newest table format that this release supports. */
export const format = 1

/** The maximum number of entries that one statement reads or trims. */
export const entriesAtOnce = 1_000
/** The maximum number of snapshot pieces that one commit removes. */
export const piecesAtOnce = 64
const namesAtOnce = 1_000

const headColumns = `head.term, head.leader, head.commits, head.last_term, head.last_index,
  head.trimmed_term, head.trimmed_index,
  head.snapshot, head.snapshot_term, head.snapshot_index, head.snapshot_pieces`

/**
 * The condition that the caller is still the leader. $1 is the log's name, $2 the term, and $3 the leader.
 */
const isLed = "head.name = $1 AND head.term = $2 AND head.leader = $3"

/**
 * Makes this commit wait for the primary's disk if `synchronous_commit` is off. Any other value is set again,
 * so that a reload of the server's configuration cannot lower it before the commit. Deletions need this too,
 * because a crash must not bring back scrubbed plaintext.
 */
const durable = `set_config('synchronous_commit',
  coalesce(nullif(current_setting('synchronous_commit'), 'off'), 'local'), true) AS durability`

/**
 * Turns PostgreSQL's warnings on for this commit, even if the role or session has turned them off. A warning
 * is the only sign that the commit stopped waiting for the standby (see `CancelledCommits.ts`).
 */
const showWarnings = "set_config('client_min_messages', 'warning', true)"

/** A beat must not wait for a slow disk or a missing standby, or a healthy holder would look dead. */
const notDurable = "set_config('synchronous_commit', 'off', true)"

/** PostgreSQL keeps large bodies in a TOAST table, which has a vacuum of its own. */
const unthrottled = "autovacuum_vacuum_cost_delay = 0, toast.autovacuum_vacuum_cost_delay = 0"

/** Whether the statement's result is valid only after the synchronous standby has received the commit. */
export const needsStandby = (statement: string): boolean => statement.includes(showWarnings)

export type Statements = ReturnType<typeof make>

/** Builds the statements for the tables whose names start with `prefix`. */
export function make(prefix: string) {
  const [log, entry, record, piece, formats] = ["log", "entry", "record", "piece", "format"].map(
    (name) => `${prefix}_${name}`
  )
  /** Creates the seat with the body $3, or replaces the body $2. Returns no row if the seat has changed. */
  const swapSeat = (condition: string): string => `INSERT INTO ${record} AS seat (log, name, body)
      SELECT $1, '${seat}', $3::bytea WHERE ${condition}
      ON CONFLICT (log, name) DO UPDATE SET body = excluded.body WHERE seat.body = $2::bytea
      RETURNING name`
  return {
    /** Run these in order. They are idempotent. */
    create: [
      `CREATE TABLE IF NOT EXISTS ${log} (
        name text PRIMARY KEY, term int8 NOT NULL, leader text NOT NULL, commits int8 NOT NULL,
        last_term int8 NOT NULL, last_index int8 NOT NULL,
        trimmed_term int8 NOT NULL, trimmed_index int8 NOT NULL,
        snapshot text NOT NULL, snapshot_term int8 NOT NULL, snapshot_index int8 NOT NULL,
        snapshot_pieces int8 NOT NULL)`,
      `CREATE TABLE IF NOT EXISTS ${entry} (
        log text, "index" int8, term int8 NOT NULL, kind int8 NOT NULL, body bytea NOT NULL,
        PRIMARY KEY (log, "index"))`,
      `CREATE TABLE IF NOT EXISTS ${record} (
        log text, name text, body bytea NOT NULL, PRIMARY KEY (log, name))`,
      `CREATE TABLE IF NOT EXISTS ${piece} (
        log text, snapshot text, number int8, body bytea NOT NULL,
        PRIMARY KEY (log, snapshot, number))`,
      `CREATE TABLE IF NOT EXISTS ${formats} (id int8 PRIMARY KEY, format int8 NOT NULL)`
    ],
    /**
     * Turns off compression, because encrypted bytes do not compress. Also leaves half of each page free in
     * the table that stores the heads, because every append updates a head.
     *
     * Each compaction deletes the entries and a whole snapshot. Under steady writes, a throttled vacuum frees
     * less than that, and the tables grow without a bound.
     */
    tune: [
      `ALTER TABLE ${entry} ALTER COLUMN body SET STORAGE EXTERNAL`,
      `ALTER TABLE ${piece} ALTER COLUMN body SET STORAGE EXTERNAL`,
      `ALTER TABLE ${entry} SET (${unthrottled})`,
      `ALTER TABLE ${piece} SET (${unthrottled})`,
      `ALTER TABLE ${log} SET (fillfactor = 50)`
    ],
    /**
     * Stores $1 as the format version. Run this last, because a process that finds a stored version assumes
     * that all tables are set up. The statement fails if a crash of the server has lost a new table.
     */
    setFormat: `INSERT INTO ${formats} (id, format)
      SELECT 1, $1::int8 WHERE '{${log},${entry},${record},${piece}}'::text::regclass[] IS NOT NULL
      ON CONFLICT (id) DO NOTHING RETURNING ${durable}`,
    /** Returns no row if the tables do not exist yet. */
    findFormat: `SELECT 1 WHERE to_regclass('${formats}') IS NOT NULL`,
    /** Returns a row for each table that does not exist. */
    missingTables: `SELECT name FROM unnest('{${log},${entry},${record},${piece},${formats}}'::text[]) AS name
      WHERE to_regclass(name) IS NULL`,
    format: `SELECT format, current_setting('fsync') AS fsync FROM ${formats} WHERE id = 1`,

    /** Returns a row for each right that a node needs, and this role lacks. */
    missingRights: `SELECT name, privilege FROM (VALUES
        ('${log}', '{SELECT,INSERT,UPDATE}'), ('${entry}', '{SELECT,INSERT,DELETE}'),
        ('${record}', '{SELECT,INSERT,UPDATE}'), ('${piece}', '{SELECT,INSERT,UPDATE,DELETE}')
      ) AS needs(name, privileges), unnest(privileges::text[]) AS privilege
      WHERE NOT has_table_privilege(name, privilege)`,

    head: `SELECT ${headColumns} FROM ${log} AS head WHERE head.name = $1`,
    heads: `SELECT head.name, ${headColumns} FROM ${log} AS head WHERE head.name = ANY($1::text[])`,
    /** Returns a page of the names that follow $1. */
    names: `SELECT name FROM ${log} WHERE name > $1 ORDER BY name LIMIT ${namesAtOnce}`,

    /**
     * Makes the caller the leader. $2 is the new term, and $3 is the leader's name. $4 is the highest term
     * that the caller replaces, and is below $2. Returns no row if another lead has a term above $4.
     */
    lead: `INSERT INTO ${log} AS head VALUES ($1, $2, $3, 0, 0, 0, 0, 0, '', 0, 0, 0)
      ON CONFLICT (name) DO UPDATE SET
        commits = CASE WHEN head.term = excluded.term THEN head.commits ELSE 0 END,
        term = excluded.term, leader = excluded.leader
      WHERE head.term <= $4::int8
        OR (head.term = excluded.term AND head.leader = excluded.leader)
      RETURNING ${headColumns}, ${durable}, ${showWarnings}`,

    /**
     * Appends entries and stores records. $4 is the append's sequence number. $5 and $6 are the term and
     * index of the old last entry. $7 and $8 are the term and index of the new last entry. $9 to $12 are the
     * columns of the entries. $13 and $14 are the names and bodies of the records. Returns no row if nothing
     * was written.
     */
    append: `WITH written AS (
        UPDATE ${log} AS head SET commits = $4::int8, last_term = $7::int8, last_index = $8::int8
        WHERE ${isLed} AND head.commits = $4::int8 - 1
          AND head.last_term = $5::int8 AND head.last_index = $6::int8
        RETURNING head.name
      ), entries AS (
        INSERT INTO ${entry} (log, "index", term, kind, body)
        SELECT written.name, e."index", e.term, e.kind, e.body
        FROM written, unnest($9::int8[], $10::int8[], $11::int8[], $12::bytea[])
          AS e("index", term, kind, body)
      ), records AS (
        INSERT INTO ${record} (log, name, body)
        SELECT written.name, r.name, r.body
        FROM written, unnest($13::text[], $14::bytea[]) AS r(name, body)
        ON CONFLICT (log, name) DO UPDATE SET body = excluded.body
      )
      SELECT name, ${durable}, ${showWarnings} FROM written`,

    /**
     * Returns the term of the entry at index $2, together with the log's row, which names the leader. The
     * statement locks the row to force a WAL write, so that the commit waits until the standby has caught up.
     *
     * A plain read is not enough, because it would succeed on a primary that has been replaced. An update or
     * a shared lock would also force a WAL write, but would leave garbage to vacuum (a dead row or a
     * multixact).
     */
    confirm: `WITH head AS (
        SELECT head.name, ${headColumns} FROM ${log} AS head WHERE head.name = $1 FOR NO KEY UPDATE
      )
      SELECT ${headColumns}, there.term AS term_there, ${durable}, ${showWarnings}
      FROM head LEFT JOIN ${entry} AS there ON there.log = head.name AND there."index" = $2`,

    /**
     * Returns the term at index $2, and up to $3 bytes of the entries after $2. If there are no entries, one
     * row is still returned. The query selects a range of indexes instead of using LIMIT, which might make
     * PostgreSQL sort all later entries.
     */
    read: `SELECT ${headColumns}, there.term AS term_there,
        page."index", page.term AS entry_term, page.kind, page.body
      FROM ${log} AS head
      LEFT JOIN ${entry} AS there ON there.log = head.name AND there."index" = $2
      LEFT JOIN (
        SELECT "index", term, kind, body,
          sum(octet_length(body) + $4::int8) OVER (ORDER BY "index") AS bytes
        FROM ${entry}
        WHERE log = $1 AND "index" > $2 AND "index" <= $2 + ${entriesAtOnce}
      ) AS page ON page.bytes <= $3::int8 OR page."index" = $2 + 1
      WHERE head.name = $1
      ORDER BY page."index"`,

    /** Like `read`, with sizes instead of bodies. PostgreSQL knows a body's size without fetching it. */
    outline: `SELECT ${headColumns}, there.term AS term_there,
        page."index", page.term AS entry_term, octet_length(page.body) AS bytes
      FROM ${log} AS head
      LEFT JOIN ${entry} AS there ON there.log = head.name AND there."index" = $2
      LEFT JOIN ${entry} AS page
        ON page.log = $1 AND page."index" > $2 AND page."index" <= $2 + ${entriesAtOnce}
      WHERE head.name = $1
      ORDER BY page."index"`,

    records: `SELECT name, body FROM ${record} WHERE log = $1`,

    /** The update changes nothing and needs no commit, but a replica refuses it. */
    readSeat: `WITH on_primary AS (UPDATE ${record} SET body = body WHERE false)
      SELECT body FROM ${record} WHERE log = $1 AND name = '${seat}'`,
    claimSeat: swapSeat(`${notDurable} IS NOT NULL`),
    recordInSeat: `${swapSeat("true")}, ${durable}, ${showWarnings}`,
    /** Replaces an earlier body of the holder $2 with $3. Returns no row if the seat is another holder's. */
    keepSeat: `UPDATE ${record} SET body = $3::bytea
      WHERE log = $1 AND name = '${seat}' AND position($2::bytea IN body) = 1 AND body < $3::bytea
      RETURNING ${notDurable}`,

    /**
     * Empties the log, so that it starts after the entry with term $4 and index $5. $6 is the `moving`
     * record. Returns no row if the change is refused.
     */
    begin: `WITH emptied AS (
        UPDATE ${log} AS head SET commits = 0,
          last_term = $4, last_index = $5, trimmed_term = $4, trimmed_index = $5,
          snapshot = '', snapshot_term = 0, snapshot_index = 0, snapshot_pieces = 0
        WHERE ${isLed} AND (head.last_index = 0 OR EXISTS (
          SELECT 1 FROM ${record} WHERE log = $1 AND name = '${moving}' AND octet_length(body) > 0))
        RETURNING head.name
      ), entries AS (
        DELETE FROM ${entry} WHERE log IN (SELECT name FROM emptied)
      ), pieces AS (
        DELETE FROM ${piece} WHERE log IN (SELECT name FROM emptied)
      ), records AS (
        DELETE FROM ${record}
        WHERE log IN (SELECT name FROM emptied) AND name NOT IN ('${moving}', '${seat}')
      ), mark AS (
        INSERT INTO ${record} (log, name, body) SELECT name, '${moving}', $6::bytea FROM emptied
        ON CONFLICT (log, name) DO UPDATE SET body = excluded.body
      )
      SELECT name, ${durable}, ${showWarnings} FROM emptied`,

    /**
     * Stores one piece of a snapshot. $4 is the snapshot's id, $5 is the piece's number, and $7 is the
     * snapshot's index. Returns no row if another process is the leader, or if the current snapshot is at
     * least as new. The lock conflicts only with that of `countSnapshot`, so appends do not wait for a piece.
     */
    savePiece: `INSERT INTO ${piece} AS piece (log, snapshot, number, body)
      SELECT head.name, $4, $5::int8, $6::bytea FROM ${log} AS head
      WHERE ${isLed} AND head.snapshot_index < $7::int8 FOR KEY SHARE
      ON CONFLICT (log, snapshot, number) DO UPDATE SET body = excluded.body
      RETURNING piece.number, ${durable}`,

    /**
     * Makes $4 the current snapshot. It has $7 pieces, and ends at the entry with term $5 and index $6.
     * Returns no row if the change is refused. The lock waits for every `savePiece` that has not committed.
     */
    countSnapshot: `UPDATE ${log} AS head SET
        snapshot = $4, snapshot_term = $5, snapshot_index = $6, snapshot_pieces = $7
      WHERE ${isLed} AND head.snapshot_index < $6 AND head.last_index >= $6
        AND $7 = (SELECT count(*) FROM ${piece} WHERE log = $1 AND snapshot = $4)
        AND EXISTS (SELECT 1 FROM ${log} WHERE name = $1 FOR UPDATE)
      RETURNING head.name, ${durable}, ${showWarnings}`,

    /**
     * Deletes a batch of pieces of the snapshots whose ids are in $4, but never of the current snapshot.
     * Returns no row if there was nothing to delete, or if another process is the leader.
     */
    removePieces: `DELETE FROM ${piece} WHERE log = $1 AND (snapshot, number) IN (
        SELECT old.snapshot, old.number FROM ${piece} AS old
        JOIN ${log} AS head ON head.name = old.log AND head.snapshot <> old.snapshot
        WHERE ${isLed} AND old.snapshot = ANY($4::text[]) LIMIT ${piecesAtOnce})
      RETURNING number, ${durable}`,

    /** Returns the id and the number of pieces of each old or unfinished snapshot. */
    leftovers: `SELECT piece.snapshot, count(*) AS count FROM ${piece} AS piece
      JOIN ${log} AS head ON head.name = piece.log
      WHERE piece.log = $1 AND piece.snapshot <> head.snapshot GROUP BY piece.snapshot`,

    readPiece: `SELECT body FROM ${piece} WHERE log = $1 AND snapshot = $2 AND number = $3`,

    /** Removes the entries up to and including index $4. Returns no row if nothing was removed. */
    trim: `WITH trimmed AS (
        UPDATE ${log} AS head SET trimmed_term = last.term, trimmed_index = last."index"
        FROM ${entry} AS last
        WHERE ${isLed} AND last.log = $1 AND last."index" = $4
          AND head.trimmed_index < $4 AND head.snapshot_index >= $4
        RETURNING head.name
      ), removed AS (
        DELETE FROM ${entry}
        WHERE log = $1 AND "index" <= $4 AND EXISTS (SELECT 1 FROM trimmed)
      )
      SELECT name, ${durable} FROM trimmed`
  }
}
