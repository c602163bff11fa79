/** What the tests of `SharedLog` do it with: a database, and processes that lead a log and append to it. */
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import type { SharedLogUnavailable } from "../../src/domain/database-log/Errors.ts"
import type { LogIndex, Term } from "../../src/domain/Ids.ts"
import type { Entry, EntryKind } from "../../src/domain/raft/Entry.ts"
import type { Position } from "../../src/domain/raft/Position.ts"
import type { Append, Lead, SharedLog } from "../../src/services/database-log/SharedLog.ts"

export type Log = SharedLog["Service"]

/** A database with logs, and what happens to it. */
export interface Database {
  /** A process of its own that opens the log; it does not wait for long for an answer. */
  readonly open: (log: string) => Effect.Effect<Log, never, Scope.Scope>
  /** The next write counts, and is not answered. */
  readonly loseAnswer: Effect.Effect<void>
  /** The next write does not even count. */
  readonly loseWrite: Effect.Effect<void>
  /** A fault that no write has met yet is taken back. */
  readonly loseNothing: Effect.Effect<void>
  /** Nothing is answered until the effect is run that this one returns. */
  readonly fallSilent: Effect.Effect<Effect.Effect<void>>
  /** How to come back to what there is now. */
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

/** As text, so that a difference can be read. */
export const plain = (entries: ReadonlyArray<Entry>): ReadonlyArray<string> =>
  entries.map(
    ({ data, index, kind, term }) => `${term}.${index} ${kind} ${Buffer.from(data).toString()}`
  )

export const plainRecords = (records: ReadonlyMap<string, Uint8Array>) =>
  Object.fromEntries([...records].map(([name, record]) => [name, Buffer.from(record).toString()]))

/** Repeats what was not answered, as whoever uses the log does. */
export const answered = <A, E>(
  asked: Effect.Effect<A, E | SharedLogUnavailable>
): Effect.Effect<A, E | SharedLogUnavailable> =>
  Effect.retry(asked, {
    times: 20,
    while: (error) => (error as { _tag?: string })._tag === "SharedLogUnavailable"
  })

export const everything = (log: Log, after: Position = start) =>
  Effect.map(answered(log.read({ after, bytesMax: 1 << 24 })), ({ entries }) => plain(entries))

export interface Writing {
  readonly texts?: ReadonlyArray<string>
  readonly records?: Readonly<Record<string, string>>
}

/** A process that leads: it counts its appends, and knows the last entry. */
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

  /** The next append, which is not sent yet. */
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

  /** Sends it once. */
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

/** A process of its own that leads the log. */
export const begin = (database: Database, leader: string, log = "log") =>
  Effect.flatMap(database.open(log), (opened) => lead(opened, leader))
