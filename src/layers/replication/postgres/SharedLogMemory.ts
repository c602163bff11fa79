/**
 * An in-memory `SharedLog` for tests, including the tests of programs that embed Sealog.
 *
 * This layer never retries. A call that hits an injected fault fails at once, and the caller must retry.
 * Proof: `test/layers/replication/postgres/SharedLogMemory.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import * as UnpooledBytes from "../../../domain/base/bytes/UnpooledBytes.ts"
import {
  type SharedLogFenced,
  SharedLogInUse,
  type SharedLogRolledBack,
  SharedLogTrimmed,
  SharedLogUnavailable
} from "../../../domain/replication/postgres/Errors.ts"
import { recordName as seat } from "../../../domain/replication/postgres/Seat.ts"
import * as Entry from "../../../domain/replication/raft/Entry.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import {
  type Append,
  type Head,
  idleMillis,
  type Lead,
  moving,
  SharedLog
} from "../../../services/replication/SharedLog.ts"
import * as Following from "./Following.ts"
import {
  type MemoryDatabase,
  StoredEntries,
  type StoredLog,
  type StoredSnapshot
} from "./MemoryDatabase.ts"
import * as Rules from "./Rules.ts"

/** Identifies a log in an in-memory database. Two layers with the same options use the same log. */
export interface Options {
  /** Shared by all processes of a test. */
  readonly database: MemoryDatabase
  /** The name of the log in the database. */
  readonly log: string
}

type Log = SharedLog["Service"]

/** Provides a `SharedLog` in memory, for tests. A call that hits an injected fault fails without a retry. */
export const layer = (options: Options): Layer.Layer<SharedLog> =>
  Layer.fresh(Layer.sync(SharedLog, () => SharedLog.of({ ...make(options), isInMemory: true })))

/** The maximum number of entries in a page. */
const pageEntriesMax = 1_000

function make({ database, log }: Options): Log {
  Rules.checkName(log)
  /** Injected faults become `SharedLogUnavailable`. */
  const attempt = <A>(operation: string, body: () => A) =>
    Effect.try({ try: body, catch: (cause) => new SharedLogUnavailable({ log, operation, cause }) })
  const readLog = (operation: string) => attempt(operation, () => database.read(log))
  /** Commits the state that `change` returns. `change` can also return the unchanged state, or an error. */
  const commit = <E extends SharedLogFenced | SharedLogInUse | SharedLogRolledBack>(
    operation: string,
    change: (stored: StoredLog) => StoredLog | E
  ): Effect.Effect<StoredLog, E | SharedLogUnavailable> =>
    Effect.flatMap(
      readLog(operation),
      (stored): Effect.Effect<StoredLog, E | SharedLogUnavailable> => {
        const newState = change(stored)
        if (newState instanceof Error) return Effect.fail(newState)
        if (newState === stored) return Effect.succeed(stored)
        return attempt(operation, () => {
          database.write(log, newState)
          return newState
        })
      }
    )

  const read: Log["read"] = ({ after, bytesMax }) =>
    Effect.flatMap(readLog("read"), ({ entries, head }) => {
      const termThere = entries.at(after.index)?.term
      const refusal = Rules.refusalToReader(log, { head, termThere }, after)
      if (refusal !== undefined) return Effect.fail(refusal)
      const nextEntries = entries.slice(Position.after(after.index), pageEntriesMax)
      return Effect.succeed({ head, entries: Entry.prefixWithin(nextEntries, bytesMax) })
    })

  const head = Effect.map(readLog("head"), (stored) => stored.head)

  return {
    name: log,
    head,
    nextHead: Effect.delay(head, idleMillis),
    lead: (lead) =>
      Effect.suspend(() => {
        Rules.checkLead(lead)
        return Effect.map(
          commit("lead", (stored) => applyLead(log, stored, lead)),
          ({ head }) => head
        )
      }),
    begin: (lead, after) =>
      Effect.asVoid(commit("begin", (stored) => applyBegin(log, stored, lead, after))),
    confirm: (...leadAndPosition) =>
      Effect.asVoid(
        commit("confirm", (stored) => checkLeader(log, stored, leadAndPosition, stored))
      ),
    records: Effect.map(readLog("records"), ({ records }) => records),
    append: (append) =>
      Effect.suspend(() => {
        const last = Rules.checkAppend(append)
        return Effect.asVoid(commit("append", (stored) => applyAppend(log, stored, append, last)))
      }),
    read,
    outline: (after) =>
      Effect.map(read({ after, bytesMax: Number.POSITIVE_INFINITY }), Rules.outlineOf),
    follow: (after) => Stream.suspend(() => followFrom(database, read)(after)),
    saveSnapshot: (lead, { at, bytes }) =>
      Effect.gen(function* () {
        const { snapshot } = yield* commit("save a snapshot", (stored) =>
          checkLeader(log, stored, [lead, at], stored)
        )
        if (snapshot !== undefined && snapshot.at.index >= at.index) return
        const pieces = yield* Stream.runCollect(Stream.map(bytes, (piece) => piece.slice()))
        yield* commit("save a snapshot", (stored) =>
          checkLeader(log, stored, [lead, at], withSnapshot(stored, { at, pieces }))
        )
      }),
    snapshot: Effect.map(readLog("read the snapshot"), ({ snapshot }) =>
      snapshot === undefined
        ? undefined
        : {
            at: snapshot.at,
            size: sizeOf(snapshot),
            bytes: bytesOf(log, readLog("read the snapshot"), snapshot)
          }
    ),
    trim: (lead, through) =>
      Effect.asVoid(
        commit("trim", (stored) =>
          checkLeader(log, stored, [lead, stored.head.last], applyTrim(stored, through))
        )
      )
  }
}

function applyLead(log: string, stored: StoredLog, lead: Lead) {
  const { head } = stored
  if (Rules.isSameLead(head.lead, lead)) return stored
  if (head.lead.term >= lead.term) return Rules.fenced(log, head)
  return { ...stored, head: { ...head, lead }, commits: 0 }
}

function applyBegin(log: string, stored: StoredLog, lead: Lead, after: Position.Position) {
  const { head, records } = stored
  const refusal = checkLeader(log, stored, [lead, head.last], stored)
  if (refusal !== stored) return refusal
  if (!Rules.mayBegin(head, records.get(moving))) return new SharedLogInUse({ log })
  return {
    head: { ...head, last: after, trimmed: after },
    commits: 0,
    entries: new StoredEntries(),
    records: new Map([...records].filter(([name]) => name === seat)).set(moving, Rules.isMoving),
    snapshot: undefined
  }
}

function applyAppend(log: string, stored: StoredLog, append: Append, last: Position.Position) {
  const termThere = stored.entries.at(append.after.index)?.term
  const fate = Rules.fateOf(log, { ...stored, termThere }, append)
  if (fate === "written") return stored
  if (fate !== "write") return fate
  const records = new Map(stored.records)
  for (const [name, record] of append.records) records.set(name, record.slice())
  return {
    ...stored,
    head: { ...stored.head, last },
    commits: append.commit,
    entries: stored.entries.with(
      append.entries.map((entry) => ({ ...entry, data: UnpooledBytes.copyOf(entry.data) }))
    ),
    records
  }
}

/**
 * Returns `newState`, or an error if the caller may not write. The caller may write only if it is still the
 * leader, and the database still has the entry at the position `seen`.
 */
function checkLeader(
  log: string,
  stored: StoredLog,
  [lead, seen]: readonly [Lead, Position.Position],
  newState: StoredLog
) {
  const termThere = stored.entries.at(seen.index)?.term
  return Rules.refusalToLeader(log, { head: stored.head, termThere }, { lead, seen }) ?? newState
}

const withSnapshot = (stored: StoredLog, snapshot: StoredSnapshot): StoredLog =>
  stored.snapshot !== undefined && stored.snapshot.at.index >= snapshot.at.index
    ? stored
    : { ...stored, snapshot }

function applyTrim(stored: StoredLog, through: number): StoredLog {
  const index = Math.min(through, stored.snapshot?.at.index ?? 0) as Position.Position["index"]
  const last = stored.entries.at(index)
  if (last === undefined) return stored
  const head: Head = { ...stored.head, trimmed: { term: last.term, index } }
  return { ...stored, head, entries: stored.entries.after(index) }
}

const sizeOf = ({ pieces }: StoredSnapshot): number =>
  pieces.reduce((size, { length }) => size + length, 0)

/** Streams a snapshot. As with a real database, the stream fails if the snapshot is replaced midway. */
const bytesOf = <E>(
  log: string,
  readLog: Effect.Effect<StoredLog, E>,
  { at, pieces }: StoredSnapshot
) =>
  Stream.mapEffect(Stream.fromIterable(pieces), (piece) =>
    Effect.flatMap(readLog, ({ snapshot }) =>
      snapshot?.pieces === pieces
        ? Effect.succeed(piece)
        : Effect.fail(
            new SharedLogTrimmed({ log, after: at, trimmed: snapshot?.at ?? Rules.newHead.trimmed })
          )
    )
  )

/** Implements `follow` without polling: after an empty read, it waits until the database changes. */
function followFrom(database: MemoryDatabase, read: Log["read"]): Log["follow"] {
  let lastVersion = database.version
  const readAndRecordVersion: Log["read"] = (options) =>
    Effect.suspend(() => {
      lastVersion = database.version
      return read(options)
    })
  const pause = () =>
    Effect.callback<void>((resume) => {
      const stop = database.onChange(lastVersion, () => resume(Effect.void))
      return Effect.sync(stop)
    })
  return Following.follow(readAndRecordVersion, pause)
}
