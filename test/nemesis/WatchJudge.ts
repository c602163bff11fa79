/**
 * Checks that watchers of the whole store received every revision once, in order, with the changes that were
 * written (SPEC §22).
 *
 * The functions are pure. A write of unknown outcome may appear once; a refused write must not appear.
 * Proof: `test/nemesis/WatchJudge.test.ts`.
 */
import type * as KvModel from "../linearizability/KvModel.ts"
import type { Call } from "./History.ts"
import { type Change, isBeside, type Told, type Watched } from "./Witnessed.ts"

/** Returns one sentence for each violation. */
export const findings = (
  calls: ReadonlyArray<Call>,
  watched: ReadonlyArray<Watched>
): ReadonlyArray<string> => [
  ...watched.flatMap(outOfOrder),
  ...watched.flatMap((watch) => staleStart(watch, calls)),
  ...watched.flatMap(wrongCreateRevisions),
  ...watched.flatMap((watch) => mismatchesWithAnswers(watch, calls)),
  ...mismatchesBetweenWatchers(watched),
  ...unexplainedChanges(calls, watched)
]

/** Each change set must have the next revision, and a mark must repeat the last revision received. */
function outOfOrder({ from, told: events, watcher }: Watched): ReadonlyArray<string> {
  const violations: Array<string> = []
  let last = from === undefined ? undefined : from - 1
  for (const { changes, revision } of events) {
    const isMark = changes.length === 0
    const next = last === undefined || isMark ? (last ?? revision) : last + 1
    if (last !== undefined && revision !== next) {
      const what = isMark ? "a mark of revision" : "revision"
      violations.push(`${watcher} received ${what} ${revision} after revision ${last}`)
    }
    last = revision
  }
  return violations
}

/** A watch without `from` must not deliver a revision that was acknowledged before the watch began. */
function staleStart(
  { askedAt, from, told: [first], watcher }: Watched,
  calls: ReadonlyArray<Call>
): ReadonlyArray<string> {
  if (from !== undefined || first === undefined) return []
  const before = calls.flatMap(({ end }) =>
    end._tag === "Answered" && end.at < askedAt ? [end.answer.taken ?? 0, end.answer.seen ?? 0] : []
  )
  const highestSeen = before.reduce((most, revision) => Math.max(most, revision), 0)
  const startRevision = first.changes.length === 0 ? first.revision : first.revision - 1
  return startRevision >= highestSeen
    ? []
    : [
        `${watcher} began to watch after revision ${startRevision}, though ${highestSeen} was known before`
      ]
}

/** A key must keep its `createRevision` until it is removed. */
function wrongCreateRevisions({ told: events, watcher }: Watched): ReadonlyArray<string> {
  const created = new Map<string, number | undefined>()
  return events.flatMap(({ changes, revision }) =>
    changes.flatMap(({ createRevision, key, value }) => {
      const isKnown = created.has(key)
      const expected = created.get(key) ?? revision
      created.set(key, value === undefined ? undefined : createRevision)
      return !isKnown || value === undefined || createRevision === expected
        ? []
        : [
            `${watcher} received ${key} at revision ${revision} with create revision ${createRevision}, not ${expected}`
          ]
    })
  )
}

/** Each acknowledged write in the watched range must arrive with its revision, and not before it was sent. */
function mismatchesWithAnswers(
  { told: events, watcher }: Watched,
  calls: ReadonlyArray<Call>
): ReadonlyArray<string> {
  const [first, last] = [events[0], events.at(-1)]
  if (first === undefined || last === undefined) return []
  const startRevision = first.changes.length === 0 ? first.revision : first.revision - 1
  const byRevision = new Map(setsOf(events).map((set) => [set.revision, set]))
  return calls.flatMap(({ client, end, invokedAt }) => {
    const revision = end._tag === "Answered" ? end.answer.taken : undefined
    if (end._tag !== "Answered" || revision === undefined) return []
    if (revision <= startRevision || revision > last.revision) return []
    const writtenText = textOf(
      end.answer.parts.flatMap(({ input, output }) =>
        output._tag === "Written" || (output._tag === "Deleted" && output.deleted)
          ? changesOf([input])
          : []
      )
    )
    const set = byRevision.get(revision)
    const receivedText = set === undefined ? "nothing" : textOf(set.changes)
    if (receivedText !== writtenText) {
      return [
        `${watcher} received ${receivedText} for revision ${revision}, in which ${client} ${writtenText}`
      ]
    }
    return set !== undefined && set.at < invokedAt
      ? [`${watcher} received revision ${revision} before ${client} sent the write`]
      : []
  })
}

/** All watchers must receive the same changes for a revision. */
function mismatchesBetweenWatchers(watched: ReadonlyArray<Watched>): ReadonlyArray<string> {
  const firstByRevision = new Map<number, { readonly text: string; readonly watcher: string }>()
  return watched.flatMap(({ told: events, watcher }) =>
    setsOf(events).flatMap(({ changes, revision }) => {
      const text = `${textOf(changes)} (created by ${createdIn(changes)})`
      const other = firstByRevision.get(revision)
      if (other === undefined) firstByRevision.set(revision, { text, watcher })
      return other === undefined || other.text === text
        ? []
        : [
            `${watcher} and ${other.watcher} disagree about revision ${revision}: ${text}, and ${other.text}`
          ]
    })
  )
}

/** A change set that matches no answer must match a write of unknown outcome. Each write matches once. */
function unexplainedChanges(
  calls: ReadonlyArray<Call>,
  watched: ReadonlyArray<Watched>
): ReadonlyArray<string> {
  const answeredRevisions = new Set(
    calls.flatMap(({ end }) => (end._tag === "Answered" ? [end.answer.taken] : []))
  )
  const unknownWrites = new Map<string, number>()
  for (const { end, writes } of calls) {
    if (end._tag !== "Unknown" || writes.length === 0) continue
    const text = textOf(changesOf(writes))
    unknownWrites.set(text, (unknownWrites.get(text) ?? 0) + 1)
  }
  const sets = new Map(
    watched.flatMap(({ told: events }) => setsOf(events).map((set) => [set.revision, set] as const))
  )
  return [...sets.values()].flatMap(({ changes, revision }) => {
    if (answeredRevisions.has(revision) || changes.every(isBeside)) return []
    const text = textOf(changes)
    const remaining = unknownWrites.get(text) ?? 0
    unknownWrites.set(text, remaining - 1)
    return remaining > 0
      ? []
      : [`a watcher received ${text} at revision ${revision}, which matches no write`]
  })
}

const setsOf = (events: ReadonlyArray<Told>) => events.filter(({ changes }) => changes.length > 0)

const changesOf = (writes: ReadonlyArray<KvModel.Input>): ReadonlyArray<Change> =>
  writes.flatMap((input): ReadonlyArray<Change> => {
    if (input._tag === "Get") return []
    return [input._tag === "Delete" ? { key: input.key } : { key: input.key, value: input.value }]
  })

/** Returns the same text for the same changes in any order. */
const textOf = (changes: ReadonlyArray<Change>): string =>
  changes
    .map(({ key, value }) => (value === undefined ? `removed ${key}` : `put ${key} = ${value}`))
    .sort()
    .join(" and ")

const createdIn = (changes: ReadonlyArray<Change>): string =>
  changes.map(({ createRevision }) => createRevision ?? "none").join(", ")
