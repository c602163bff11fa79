/**
 * Runs random operations of several processes on a `SharedLog` and compares them with a simple model.
 *
 * The model is the list of all commits in the database, each a distinct object. A commit that a process has
 * seen still exists if that same object is in the list. The operations include lost writes, lost answers,
 * late retries, and rollbacks of the database.
 */
import { assert } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import type { Term } from "../../src/domain/Ids.ts"
import { nextTerm } from "../../src/domain/replication/postgres/NextTerm.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import type { Append, Lead } from "../../src/services/replication/SharedLog.ts"
import { type SeededNumbers, seededNumbers } from "../support/SeededNumbers.ts"
import {
  answered,
  at,
  type Cases,
  type Database,
  type Log,
  plain,
  plainRecords,
  start,
  Writer
} from "./SharedLogWriter.ts"

interface Known {
  readonly lead: Lead | undefined
  readonly leads: ReadonlyArray<Lead>
  readonly commits: ReadonlyArray<Append>
  readonly snapshot: Entry | undefined
  readonly trimmed: number
}

interface Process {
  readonly log: Log
  writer: Writer | undefined
  /** The appends that the database has confirmed to this process. */
  confirmed: ReadonlyArray<Append>
  unanswered: Append | undefined
  /** The last entry that this process has read as a follower. */
  seen: Entry | undefined
}

type Refused = { readonly _tag: string }

class Run {
  known: Known = { lead: undefined, leads: [], commits: [], snapshot: undefined, trimmed: 0 }
  moments: Array<{ readonly known: Known; readonly back: Effect.Effect<void> }> = []
  readonly counts: Record<string, number> = {}
  private texts = 0
  private readonly random: SeededNumbers
  private readonly database: Database
  private readonly termAfter: typeof nextTerm

  constructor(database: Database, random: SeededNumbers, termAfter: typeof nextTerm) {
    this.database = database
    this.random = random
    this.termAfter = termAfter
  }

  get entries(): ReadonlyArray<Entry> {
    return this.known.commits.flatMap(({ entries }) => entries)
  }

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1
  }

  /** Makes a process reopen the log and lead it. */
  readonly open = (process: Process) => {
    const run = this
    return Effect.gen(function* () {
      const head = yield* answered(process.log.head)
      const drawn = Buffer.alloc(4)
      drawn.writeUInt32BE(run.random.below(2 ** 32))
      const lead = { term: run.termAfter(head.lead.term, drawn), leader: `${run.texts++}` }
      const { last } = yield* answered(process.log.lead(lead))
      assert.strictEqual(last.index, run.entries.length)
      process.writer = new Writer(process.log, lead, last)
      process.confirmed = run.known.commits
      process.unanswered = undefined
      run.known = { ...run.known, lead, leads: [...run.known.leads, lead] }
    })
  }

  readonly append = (process: Process, writer: Writer) => {
    const run = this
    return Effect.gen(function* () {
      const { commits, lead } = run.known
      const texts = Array.from({ length: run.random.below(4) }, () => `${run.texts++}`)
      const records =
        run.random.below(2) === 0 ? { [`r${run.random.below(3)}`]: `${run.texts++}` } : {}
      const append = process.unanswered ?? writer.next({ texts, records })
      const wasWritten = commits.includes(append)
      const fault = run.random.below(4)
      if (fault === 0) yield* run.database.loseAnswer
      if (fault === 1) yield* run.database.loseWrite
      const result = yield* Effect.result(writer.send(append))
      yield* run.database.loseNothing
      const isIntact = process.confirmed.every((commit) => commits.includes(commit))
      const counts = lead === writer.lead && isIntact
      if (result._tag === "Success") {
        assert.isTrue(counts, "only who leads writes")
        process.confirmed = [...process.confirmed, append]
        process.unanswered = undefined
      } else if (result.failure._tag === "SharedLogUnavailable") {
        process.unanswered = append
        if (fault !== 0) return
      } else {
        run.refused(process, writer, result.failure, counts)
        return
      }
      if (!wasWritten && counts) run.known = { ...run.known, commits: [...commits, append] }
    })
  }

  /** Checks that the reason for a refusal is true, and that a loss is reported while it is detectable. */
  private refused(process: Process, { last, lead }: Writer, { _tag }: Refused, counts: boolean) {
    this.count(_tag)
    const { commits, leads, trimmed } = this.known
    assert.isFalse(counts, `the leader is refused: ${_tag}`)
    const isIntact = process.confirmed.every((commit) => commits.includes(commit))
    if (_tag === "SharedLogFenced") {
      assert.notStrictEqual(this.known.lead, lead)
      const lastSeen = process.confirmed.flatMap(({ entries }) => entries).at(-1)
      const isGone = lastSeen !== undefined && !this.entries.includes(lastSeen)
      assert.isFalse(isGone && last.index >= trimmed, "a loss is told")
    } else {
      assert.strictEqual(_tag, "SharedLogRolledBack")
      assert.isFalse(isIntact && leads.includes(lead), "nothing was lost")
    }
    process.writer = undefined
  }

  readonly read = (process: Process) => {
    const run = this
    return Effect.gen(function* () {
      const { entries, known } = run
      const { seen } = process
      const after = seen === undefined ? start : at(seen.term, seen.index)
      const result = yield* Effect.result(process.log.read({ after, bytesMax: 1 << 20 }))
      if (result._tag === "Success") {
        assert.isTrue(seen === undefined || entries.includes(seen), "what was seen is there")
        assert.deepStrictEqual(plain(result.success.entries), plain(entries.slice(after.index)))
        process.seen = entries.at(-1) ?? seen
        return
      }
      const { _tag } = result.failure
      run.count(`reader: ${_tag}`)
      if (_tag === "SharedLogTrimmed") assert.isBelow(after.index, known.trimmed)
      else assert.isFalse(seen !== undefined && entries.includes(seen), "nothing was lost")
      process.seen = entries[known.trimmed - 1]
    })
  }

  readonly saveAndTrim = (process: Process, writer: Writer) => {
    const run = this
    return Effect.gen(function* () {
      const { snapshot } = run.known
      const last = process.confirmed.flatMap(({ entries }) => entries).at(-1)
      if (last === undefined || process.unanswered !== undefined) return
      const isThere = run.entries.includes(last)
      const bytes = Stream.make(Buffer.from(`as of ${last.index}`))
      const saving = writer.log.saveSnapshot(writer.lead, { at: writer.last, bytes })
      const result = yield* Effect.result(saving)
      const counts = run.known.lead === writer.lead && isThere
      if (result._tag === "Failure") return run.refused(process, writer, result.failure, counts)
      assert.isTrue(counts, "only who leads saves a snapshot")
      const newest = snapshot === undefined || snapshot.index < last.index ? last : snapshot
      const through = run.random.below(last.index + 1)
      yield* writer.log.trim(writer.lead, at(0, through).index)
      const trimmed = Math.max(run.known.trimmed, Math.min(through, newest.index))
      run.known = { ...run.known, snapshot: newest, trimmed }
    })
  }

  readonly goBack = Effect.suspend(() => {
    const chosen = this.moments[this.random.below(this.moments.length)]
    if (chosen === undefined) return Effect.void
    this.known = chosen.known
    return chosen.back
  })

  readonly remember = Effect.suspend(() =>
    Effect.map(this.database.moment, (back) => {
      this.moments = [...this.moments.slice(-2), { known: this.known, back }]
    })
  )

  /** Checks the whole log at the end of the run. */
  readonly check = (log: Log) => {
    const run = this
    return Effect.gen(function* () {
      const { commits, lead, snapshot, trimmed } = run.known
      const head = yield* log.head
      assert.deepStrictEqual(head.lead, lead ?? { term: 0 as Term, leader: "" })
      assert.deepStrictEqual([head.last.index, head.trimmed.index].map(Number), [
        run.entries.length,
        trimmed
      ])
      const records = new Map(commits.flatMap((commit) => [...commit.records]))
      assert.deepStrictEqual(plainRecords(yield* log.records), plainRecords(records))
      const storedSnapshot = yield* log.snapshot
      assert.strictEqual(storedSnapshot?.at.index, snapshot?.index)
    })
  }

  readonly step = (process: Process) =>
    Effect.suspend(() => {
      const chance = this.random.below(100)
      if (chance < 4) return this.goBack
      if (chance < 10) return this.remember
      if (chance < 30) return this.read(process)
      const { writer } = process
      if (writer === undefined) return this.open(process)
      return chance < 40 ? this.saveAndTrim(process, writer) : this.append(process, writer)
    })
}

export interface ModelRun {
  readonly seed: number
  readonly steps: number
  /** Pass another function to plant a bug. */
  readonly termAfter?: typeof nextTerm
}

/** Runs the model and returns counts of what happened, such as each kind of refusal. */
export const runModel = Effect.fnUntraced(function* (
  database: Database,
  { seed, steps, termAfter = nextTerm }: ModelRun
) {
  const random = seededNumbers(seed)
  const run = new Run(database, random, termAfter)
  const processes: Array<Process> = []
  for (let count = 0; count < 3; count++) {
    const log = yield* database.open(`random ${seed}`)
    processes.push({
      log,
      writer: undefined,
      confirmed: [],
      unanswered: undefined,
      seen: undefined
    })
  }
  for (let count = 0; count < steps; count++) {
    yield* run.step(processes[random.below(processes.length)]!)
  }
  yield* run.check(processes[0]!.log)
  return run.counts
})

export const model: Cases = {
  "agrees with a simple model over random calls": (database) =>
    Effect.gen(function* () {
      const counts: Record<string, number> = {}
      for (let seed = 1; seed <= 5; seed++) {
        const runCounts = yield* runModel(database, { seed, steps: 150 }).pipe(
          Effect.onError(() => Effect.logError(`the model differs with seed ${seed}`))
        )
        for (const [what, count] of Object.entries(runCounts))
          counts[what] = (counts[what] ?? 0) + count
      }
      const refusals = ["SharedLogFenced", "SharedLogRolledBack", "reader: SharedLogRolledBack"]
      assert.containsAllKeys(counts, [...refusals, "reader: SharedLogTrimmed"])
    })
}
