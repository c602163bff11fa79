/** Fixtures for the tests of `SharedLog`: a database, and processes that lead a log and append to it. */
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import type { LogIndex, Term } from "../../src/domain/Ids.ts"
import type { SharedLogUnavailable } from "../../src/domain/replication/postgres/Errors.ts"
import type { Entry, EntryKind } from "../../src/domain/replication/raft/Entry.ts"
import type { Position } from "../../src/domain/replication/raft/Position.ts"
import type { Append, Lead, SharedLog } from "../../src/services/replication/SharedLog.ts"

export type Log = SharedLog["Service"]

/** A database of logs, with fault injection. */
export interface Database {
  /** Opens the log as a separate process with a short time-out. */
  readonly open: (log: string) => Effect.Effect<Log, never, Scope.Scope>
  /** The next write is committed, but its answer is lost. */
  readonly loseAnswer: Effect.Effect<void>
  /** The next write is lost before it is committed. */
  readonly loseWrite: Effect.Effect<void>
  /** Cancels a fault that no write has triggered yet. */
  readonly loseNothing: Effect.Effect<void>
  /** Stops the database from answering until the returned effect is run. */
  readonly fallSilent: Effect.Effect<Effect.Effect<void>>
  /** Returns an effect that rolls the database back to its current content. */
  readonly moment: Effect.Effect<Effect.Effect<void>>
}

/** Cases of the contract by name. Any failure fails the case. */
export type Cases = Readonly<
  Record<string, (database: Database) => Effect.Effect<void, unknown, Scope.Scope>>
>

export const at = (term: number, index: number): Position => ({
  term: term as Term,
  index: index as LogIndex
})

export const start = at(0, 0)

const kinds: ReadonlyArray<EntryKind> = ["normal", "noop", "membership", "registration"]

export const entryOf = (term: number, index: number, data: string | Uint8Array): Entry => ({
  ...at(term, index),
  kind: kinds[index % kinds.length]!,
  data: typeof data === "string" ? Buffer.from(data) : data
})

/** Formats entries as text, so that a difference is readable. */
export const plain = (entries: ReadonlyArray<Entry>): ReadonlyArray<string> =>
  entries.map(
    ({ data, index, kind, term }) => `${term}.${index} ${kind} ${Buffer.from(data).toString()}`
  )

export const plainRecords = (records: ReadonlyMap<string, Uint8Array>) =>
  Object.fromEntries([...records].map(([name, record]) => [name, Buffer.from(record).toString()]))

/** Retries a call that got no answer, as a real user of the log does. */
export const answered = <A, E>(
  call: Effect.Effect<A, E | SharedLogUnavailable>
): Effect.Effect<A, E | SharedLogUnavailable> =>
  Effect.retry(call, {
    times: 20,
    while: (error) => (error as { _tag?: string })._tag === "SharedLogUnavailable"
  })

export const everything = (log: Log, after: Position = start) =>
  Effect.map(answered(log.read({ after, bytesMax: 1 << 24 })), ({ entries }) => plain(entries))

export interface Writing {
  readonly texts?: ReadonlyArray<string>
  readonly records?: Readonly<Record<string, string>>
}

/** A process that leads the log. It counts its appends and tracks the last entry. */
export class Writer {
  readonly log: Log
  readonly lead: Lead
  commit = 0
  last: Position

  constructor(log: Log, lead: Lead, last: Position) {
    this.log = log
    this.lead = lead
    this.last = last
  }

  /** Builds the next append without sending it. */
  next({ records = {}, texts = [] }: Writing): Append {
    const { index } = this.last
    return {
      lead: this.lead,
      commit: this.commit + 1,
      after: this.last,
      entries: texts.map((text, nth) => entryOf(this.lead.term, index + 1 + nth, text)),
      records: new Map(
        Object.entries(records).map(([name, text]) => [name, Buffer.from(text)] as const)
      )
    }
  }

  /** Sends an append once, without a retry. */
  send(append: Append) {
    return Effect.map(this.log.append(append), () => {
      this.commit = append.commit
      this.last = append.entries.at(-1) ?? append.after
      this.last = at(this.last.term, this.last.index)
    })
  }

  write(writing: Writing) {
    return Effect.suspend(() => answered(this.send(this.next(writing))))
  }

  append(...texts: ReadonlyArray<string>) {
    return this.write({ texts })
  }
}

/** Leads the log in the next term. */
export const lead = Effect.fnUntraced(function* (log: Log, leader: string, step = 1) {
  const { lead: newest } = yield* answered(log.head)
  const own: Lead = { term: (newest.term + step) as Term, leader }
  const { last } = yield* answered(log.lead(own))
  return new Writer(log, own, last)
})

/** Starts a separate process that leads the log. */
export const begin = (database: Database, leader: string, log = "log") =>
  Effect.flatMap(database.open(log), (opened) => lead(opened, leader))
