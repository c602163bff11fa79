/**
 * `SharedLog` on PostgreSQL, using the application's `SqlClient`.
 *
 * An append is acknowledged only once it is durable in the database. Every statement that changes a log also
 * checks that the caller is still the leader.
 * Proof: `test/layers/replication/postgres/SharedLogSql.test.ts`,
 * `test/layers/replication/postgres/Failover.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import type { SqlClient } from "effect/sql/SqlClient"
import * as Backoff from "../../../domain/Backoff.ts"
import * as EntryRecord from "../../../domain/replication/log/EntryRecord.ts"
import {
  SharedLogFormatUnknown,
  SharedLogInUse,
  type SharedLogRolledBack,
  type SharedLogTrimmed,
  type SharedLogUnavailable
} from "../../../domain/replication/postgres/Errors.ts"
import * as Entry from "../../../domain/replication/raft/Entry.ts"
import type * as Position from "../../../domain/replication/raft/Position.ts"
import { type Append, type Head, SharedLog } from "../../../services/replication/SharedLog.ts"
import * as Following from "./Following.ts"
import * as Heads from "./Heads.ts"
import { check, type Options } from "./Options.ts"
import * as Pool from "./Pool.ts"
import { retry } from "./Retry.ts"
import * as Rows from "./Rows.ts"
import * as Rules from "./Rules.ts"
import * as SqlSnapshots from "./SqlSnapshots.ts"
import * as StatementRunner from "./StatementRunner.ts"
import * as Statements from "./Statements.ts"

export type { Options }

/**
 * Provides a `SharedLog` in PostgreSQL, on your program's `SqlClient`.
 *
 * Building this layer creates any missing tables. Statements never join a transaction of the application. An
 * invalid option causes a `SettingRefused` defect that names the option.
 */
export const layer = (
  options: Options
): Layer.Layer<SharedLog, SharedLogFormatUnknown | SharedLogUnavailable, SqlClient> =>
  Layer.fresh(Layer.effect(SharedLog, make(options)))

/**
 * Lists the names of all logs in the database, without opening any log. A log that is created during the
 * listing may be missing.
 */
export const names = (
  options: Omit<Options, "log"> = {}
): Stream.Stream<string, SharedLogFormatUnknown | SharedLogUnavailable, SqlClient> =>
  Stream.unwrap(
    Effect.map(connect({ ...options, log: "*" }), ({ access, ask }) =>
      Stream.paginate("", (after) =>
        Effect.map(ask("list the logs", access.statements.names, [after]), (rows) => {
          const page = rows.map(({ name }) => String(name))
          return [page, Option.fromUndefinedOr(page.at(-1))] as const
        })
      )
    )
  )

type Log = SharedLog["Service"]

/** A node waits at least this long for the database, even if the option `patience` is shorter. */
const nodePatienceMillisMin = 60_000

const connect = Effect.fnUntraced(function* (options: Options) {
  const settings = yield* Effect.orDie(check(options))
  const { connections, tablePrefix } = settings
  const statements = Statements.make(tablePrefix)
  const access = { ...settings, statements, pool: yield* Pool.acquire(connections) }
  const ask = StatementRunner.make(access)
  yield* prepareTables(ask, access)
  return { access, ask }
})

const make = Effect.fnUntraced(function* (options: Options) {
  const { access, ask } = yield* connect(options)
  const { log, patienceMillis, pollMillisMax, pollMillisMin, statements } = access
  const confirmLead = SqlSnapshots.makeConfirmLead(log, ask, statements)
  const pauses = { min: Math.min(pollMillisMin, pollMillisMax), max: pollMillisMax }
  const pause = (idlePolls: number) => Effect.sleep(Backoff.millis(idlePolls - 1, pauses))

  const pageOf = <A>(
    after: Position.Position,
    rows: ReadonlyArray<StatementRunner.Row>,
    fieldsOf: (row: StatementRunner.Row) => A
  ): Effect.Effect<
    { readonly head: Head; readonly entries: ReadonlyArray<A & Position.Position> },
    SharedLogRolledBack | SharedLogTrimmed
  > => {
    const stored = Rows.storedOf(rows[0])
    const refusal = Rules.refusalToReader(log, stored, after)
    if (refusal !== undefined) return Effect.fail(refusal)
    const entries = Rows.entriesOf(rows, after.index, fieldsOf)
    return Effect.succeed({ head: stored.head, entries })
  }
  const read: Log["read"] = ({ after, bytesMax }) =>
    Effect.flatMap(
      ask("read", statements.read, [log, after.index, bytesMax, Entry.overheadBytes]),
      (rows) => pageOf(after, rows, Rows.contentOf)
    )

  const send = (append: Append, last: Position.Position): ReturnType<Log["append"]> =>
    Effect.gen(function* () {
      const rows = yield* ask("append", statements.append, parametersOf(log, append, last))
      if (rows.length > 0) return
      const { index } = append.after
      const [row] = yield* ask("confirm an append", statements.confirm, [log, index])
      const fate = Rules.fateOf(log, Rows.storedOf(row), append)
      if (fate === "written") return
      // The database rejected the append, and was then rolled back to a state in which the append is valid.
      // Send the append again.
      if (fate === "write") return yield* send(append, last)
      return yield* fate
    })

  return SharedLog.of({
    name: log,
    patienceMillis: Math.max(patienceMillis, nodePatienceMillisMin),
    nextHead: Heads.next(access),
    head: Effect.map(
      ask("read the head", statements.head, [log]),
      ([row]) => Rows.storedOf(row).head
    ),
    lead: Effect.fnUntraced(function* (lead) {
      Rules.checkLead(lead)
      // The statement replaces only the lead that was just read. If this process gives up, a late copy then
      // cannot lock out the next leader. The loop goes on only while the stored term rises towards
      // `lead.term`.
      for (let replaced = -1; ; ) {
        const [row] = yield* ask("take over the log", statements.head, [log])
        const { head } = Rows.storedOf(row)
        const term = Math.min(head.lead.term, lead.term - 1)
        if (term <= replaced) return yield* Rules.fenced(log, head)
        replaced = term
        const parameters = [log, lead.term, lead.leader, replaced]
        const rows = yield* ask("take over the log", statements.lead, parameters)
        if (rows.length > 0) return Rows.storedOf(rows[0]).head
      }
    }),
    begin: (lead, after) =>
      Effect.gen(function* () {
        const parameters = [log, lead.term, lead.leader, after.term, after.index, Rules.isMoving]
        const rows = yield* ask("start moving the log", statements.begin, parameters)
        if (rows.length > 0) return
        yield* confirmLead(lead)
        return yield* new SharedLogInUse({ log })
      }),
    confirm: (lead, seen) => Effect.asVoid(confirmLead(lead, seen)),
    records: Effect.map(
      ask("read the records", statements.records, [log]),
      (rows) => new Map(rows.map(({ body, name }) => [String(name), Rows.bytesOf(body)]))
    ),
    append: (append) => Effect.suspend(() => send(append, Rules.checkAppend(append))),
    read,
    outline: (after) =>
      Effect.flatMap(ask("read", statements.outline, [log, after.index]), (rows) =>
        pageOf(after, rows, Rows.sizeOf)
      ),
    follow: Following.follow(read, pause),
    ...(yield* SqlSnapshots.make(log, ask, statements))
  })
})

/** Returns the parameters of the `append` statement, in order. */
function parametersOf(
  log: string,
  { after, commit, entries, lead, records }: Append,
  last: Position.Position
): ReadonlyArray<unknown> {
  return [
    ...[log, lead.term, lead.leader, commit, after.term, after.index, last.term, last.index],
    entries.map(({ index }) => index),
    entries.map(({ term }) => term),
    entries.map(({ kind }) => EntryRecord.codeOf(kind)),
    entries.map(({ data }) => data),
    [...records.keys()],
    [...records.values()]
  ]
}

const fsyncWarning =
  "PostgreSQL runs with fsync off, so a crash of its machine can lose acknowledged writes and corrupt the logs. Turn fsync on, unless your provider makes commits durable in another way"

/** How long to retry creating the tables, which can fail while another process creates them too. */
const contentionMillisMax = 10_000

/**
 * Creates missing tables, and rejects tables from a later release. Safe to run in several processes at once.
 */
const prepareTables = Effect.fnUntraced(function* (
  ask: StatementRunner.Ask,
  access: StatementRunner.Options & { readonly tablePrefix: string }
): Effect.fn.Return<void, SharedLogFormatUnknown | SharedLogUnavailable> {
  const { patienceMillis, pool, statements, tablePrefix: prefix } = access
  const read = Effect.map(ask("read the format", statements.format), ([row]) => row)
  // First check whether the tables exist, so that a database role without the CREATE privilege can use
  // existing tables.
  const tables = yield* ask("find the tables", statements.findFormat)
  const storedFormat = tables.length > 0 ? yield* read : undefined
  if (storedFormat === undefined) {
    yield* retry(
      createTables(ask, statements),
      Math.min(patienceMillis, contentionMillisMax),
      () => true
    )
  }
  const row = storedFormat ?? (yield* read)
  if (row?.fsync === "off") yield* pool.warnings.once(fsyncWarning)
  const format = Number(row?.format)
  if (format > Statements.format) {
    return yield* new SharedLogFormatUnknown({ prefix, format, known: Statements.format })
  }
})

const createTables = Effect.fnUntraced(function* (
  ask: StatementRunner.Ask,
  statements: Statements.Statements
) {
  for (const statement of statements.create) yield* ask("create the tables", statement)
  // Ignore errors in tuning the tables, because the log is correct without these settings.
  for (const statement of statements.tune) yield* Effect.ignore(ask("tune the tables", statement))
  yield* ask("set the format", statements.setFormat, [Statements.format])
})
