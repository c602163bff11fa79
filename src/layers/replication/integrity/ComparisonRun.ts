/**
 * Leads one comparison of the rows, and sends each member its verdict (SPEC §26). Any member can lead
 * a comparison, and nothing is written to the log. Proof: `test/layers/replication/integrity/Check.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { LogIndex, MemberId } from "../../../domain/Ids.ts"
import * as Comparison from "../../../domain/replication/integrity/Comparison.ts"
import { Findings } from "../../../domain/replication/integrity/Finding.ts"
import type * as PageDigests from "../../../domain/replication/integrity/PageDigests.ts"
import * as RowCheck from "../../../domain/replication/integrity/RowCheck.ts"
import * as StateScan from "../../../domain/replication/integrity/StateScan.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import { keyText } from "../../../domain/storage/Changes.ts"
import { behind, type StateReader } from "../../../domain/storage/StateTransaction.ts"
import * as Survey from "../../base/runtime/Survey.ts"
import type { CheckCalls } from "./CheckCalls.ts"

/** How often in a row a member may answer without a page, for example because it installed a snapshot. */
const attemptsMax = 8

export interface Options {
  readonly id: string
  readonly ask: CheckCalls["ask"]
  readonly members: ReadonlyArray<MemberId>
  readonly electorate: Comparison.Electorate
  readonly answerMillisMax: number
  /** Returns the view for `StateScan.keyAfter`, given the number of rows so far. */
  readonly viewOf?: (
    table: RowCheck.CheckedTable,
    seenCount: number
  ) => Effect.Effect<StateReader | undefined>
  /** Runs after each page, with the number of rows so far. */
  readonly afterPage: (seenCount: number) => Effect.Effect<void>
}

/** The state of a comparison, and at its end the result. Mutable. */
export interface Run extends Options {
  index: LogIndex
  revision: number
  comparedCount: number
  writtenCount: number
  readonly findings: ReadonlyMap<MemberId, Findings>
  /** Why each member that has left the comparison did so. */
  readonly absent: Map<MemberId, string>
  readonly verdicts: Map<MemberId, Comparison.Verdict | undefined>
}

type Range = Omit<PageDigests.Request, "id" | "index">

const presentIn = ({ absent, members }: Run): ReadonlyArray<MemberId> =>
  members.filter((member) => !absent.has(member))

const bytesOf = (key: string): Buffer => Buffer.from(key, "latin1")

export const run = Effect.fnUntraced(function* (options: Options) {
  const { ask, electorate, id, members } = options
  const state: Run = {
    ...options,
    index: Position.noIndex,
    revision: 0,
    comparedCount: 0,
    writtenCount: 0,
    findings: new Map(members.map((member) => [member, new Findings()])),
    absent: new Map(),
    verdicts: new Map()
  }
  for (const table of RowCheck.tables) yield* compareTable(state, table)
  const hasDifference = (member: MemberId) => state.findings.get(member)!.count > 0
  const agreeing = presentIn(state).filter((member) => !hasDifference(member))
  const cluster = { agreeing, memberCount: members.length }
  // One member at a time, because a member may copy its state file after the verdict `equal`.
  for (const member of new Set([...members.filter(hasDifference), ...agreeing])) {
    const standing = { id: member, hasDifference: hasDifference(member) }
    const verdict = Comparison.verdictOf(standing, cluster, electorate)
    state.verdicts.set(member, verdict)
    yield* Effect.ignore(ask(member, (check) => check.CheckVerdict({ id, verdict })))
  }
  return state
})

const seenCountOf = (state: Run): number => state.comparedCount + state.writtenCount

const viewOf = (state: Run, table: RowCheck.CheckedTable): Effect.Effect<StateReader | undefined> =>
  state.viewOf?.(table, seenCountOf(state)) ?? Effect.undefined

/**
 * Ends a page. Returns where the next page begins, or `undefined` at the end of the table. This member may
 * have lost a row, so the pass skips only a gap in which no member has an old row.
 */
const turnPage = Effect.fnUntraced(function* (
  state: Run,
  table: RowCheck.CheckedTable,
  last: string
) {
  yield* state.afterPage(seenCountOf(state))
  const from = bytesOf(last)
  const own = StateScan.keyAfter(table, from, yield* viewOf(state, table))
  if (own !== undefined && Buffer.compare(own, behind(from)) === 0) return own
  const range = { table, from, until: behind(from), wantsSummary: true, wantsNextKey: true }
  const keys = own === undefined ? [] : [own]
  for (const [member, { next }] of yield* askAll(state, range)) {
    if (next === undefined) state.absent.set(member, "it did not name its next row")
    else if (next.key !== undefined) keys.push(next.key)
  }
  return keys.sort(Buffer.compare).at(0)
})

const compareTable = Effect.fnUntraced(function* (state: Run, table: RowCheck.CheckedTable) {
  const until = StateScan.endOf(table, state.revision)
  // The first call notes the size of the table.
  yield* viewOf(state, table)
  let unequal = yield* skipEqualRows(state, { table, from: StateScan.noKey, until })
  for (let { from } = unequal; from !== undefined; ) {
    const first = yield* comparePage(state, { table, from, until })
    if (presentIn(state).length < 2) return
    const isEqual = first.differences.length === 0
    const second = isEqual ? first : yield* comparePage(state, { table, from, until })
    // The second page can end earlier or later. Go on behind the rows that were read twice.
    const last = [first.last, second.last].sort()[0]
    if (last === undefined) return
    for (const { key, member, problem } of Comparison.repeated(first, second)) {
      state.findings.get(member)!.add({ problem, table, key: bytesOf(key) })
    }
    state.comparedCount += second.comparedCount
    state.writtenCount += second.writtenCount
    from = yield* turnPage(state, table, last)
    if (from === undefined || unequal.through === undefined || last < unequal.through) continue
    unequal = yield* skipEqualRows(state, { table, from, until })
    from = unequal.from
  }
})

/**
 * Skips the rows whose stored bytes are equal on all members. Returns the range that must be compared row
 * by row next. If a member returns no summary, that range is the rest of the table, and has no `through`.
 * At the end of the table, it has no `from`.
 */
const skipEqualRows = Effect.fnUntraced(function* (state: Run, range: Range) {
  let from: Uint8Array | undefined = range.from
  while (from !== undefined) {
    const request: Range = { ...range, from, wantsSummary: true }
    const answers = yield* askAll(state, request)
    const [first, ...others] = [...answers.values()].map(({ summary }) => summary)
    const isComparable = first !== undefined && others.length > 0 && !others.includes(undefined)
    if (!isComparable || first.last < keyText(from)) break
    if (others.some((other) => other!.digest !== first.digest)) return { from, through: first.last }
    state.comparedCount += first.count
    from = yield* turnPage(state, range.table, first.last)
  }
  return { from, through: undefined }
})

/** Asks for one page until every member that is still present has returned it for the same index. */
const comparePage = Effect.fnUntraced(function* (state: Run, range: Range) {
  const { absent, electorate } = state
  for (let attempt = 1; ; attempt++) {
    const pages = new Map<MemberId, PageDigests.Page>()
    for (const [member, { page }] of yield* askAll(state, range)) {
      if (page === undefined) {
        if (attempt >= attemptsMax) absent.set(member, "its rows change too fast")
      } else if (isInOrder(page, range)) pages.set(member, page)
      else absent.set(member, "its rows are out of order")
    }
    if (pages.size === presentIn(state).length) return Comparison.compare(pages, electorate)
  }
})

/** A member that gives no answer leaves the comparison. */
const askAll = Effect.fnUntraced(function* (state: Run, range: Range) {
  const { absent, answerMillisMax, ask, id } = state
  const request = { ...range, id, index: state.index }
  const askPage = (member: MemberId) => ask(member, (check) => check.CheckPage(request))
  const answers = new Map<MemberId, PageDigests.Answer>()
  for (const { answer, member } of yield* Survey.run(presentIn(state), askPage, answerMillisMax)) {
    if (Result.isFailure(answer)) absent.set(member, answer.failure.message)
    else if (answer.success === undefined)
      absent.set(member, "it lags behind, or cannot list its rows")
    else {
      state.index = Position.larger(state.index, answer.success.index)
      state.revision = Math.max(state.revision, answer.success.revision)
      answers.set(member, answer.success)
    }
  }
  return answers
})

const isInOrder = ({ keys }: PageDigests.Page, { from }: Range): boolean =>
  keys.every((key, at) => (at === 0 ? key >= keyText(from) : key > keys[at - 1]!))
