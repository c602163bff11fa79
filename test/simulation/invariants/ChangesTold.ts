/**
 * Watches (SPEC §22): a client that watches all keys receives each revision once, in order and complete. All
 * watchers receive the same changes.
 *
 * Checked on every answer to a watcher and on every state commit. A key that is stored with a revision must
 * appear in that revision's changes, whichever client wrote it.
 */
import * as Result from "effect/Result"
import type { Changes } from "../../../src/domain/storage/Changes.ts"
import * as Value from "../../../src/domain/store/kv/Value.ts"
import type { ChangeSet } from "../../../src/domain/store/watch/Change.ts"
import * as HistoryRecord from "../../../src/domain/store/watch/HistoryRecord.ts"
import type { Findings } from "../Findings.ts"

/** The prefix of keys whose revisions are taken from the history instead of from the clients' answers. */
export const mark = "~"
/** The length of the revision that precedes the key in a history row. */
const revisionBytes = 8

/** No request of a simulated client changes more than this many bytes. */
const requestBytesMax = 512

export class ChangesTold {
  /** The delivered keys and values of each revision, in order. Empty if the revision changed nothing. */
  private readonly delivered = new Map<number, ReadonlyMap<string, string>>()
  private readonly stored = new Map<number, Set<string>>()
  /** Revisions that have changed a key with the {@link mark}. */
  readonly marked = new Set<number>()
  private readonly findings: Findings

  constructor(findings: Findings) {
    this.findings = findings
  }

  /**
   * Checks change sets that node `name` sent from revision `next` on. Returns the revision to resume from.
   */
  heard(name: string, next: number, sets: ReadonlyArray<ChangeSet>): number {
    let from = next
    for (const { changes, revision } of sets) {
      // A progress mark may repeat the last revision that the watcher received.
      const isNew = revision >= from || (changes.length === 0 && revision === from - 1)
      this.findings.expect(
        isNew,
        "watch",
        () => `${name} sends revision ${revision}, but ${from} comes next`
      )
      for (; from < revision; from++) this.checkRevision(name, from, [])
      if (from === revision) this.checkRevision(name, from++, changes)
    }
    return from
  }

  /** Checks that a history of `bytesKept` bytes that ends at `newest` can have dropped revision `from`. */
  forgotten(from: number, newest: number, bytesKept: number): void {
    const isTooMuch = (newest - from + 1) * requestBytesMax > bytesKept
    this.findings.expect(
      isTooMuch,
      "watch",
      () => `revision ${from} is compacted, and ${newest} is the newest`
    )
  }

  /** Called before a state commits these changes. */
  committed(changes: Changes): void {
    changes.forEach((table, key, { value }) => {
      if (table === "history" && value !== undefined && key[revisionBytes] === mark) {
        this.marked.add(HistoryRecord.revisionOf({ key: Buffer.from(key, "latin1") }))
      }
      if (table !== "kv" || value === undefined) return
      const { revision } = Result.getOrThrow(Value.decode(value))
      const keys = this.stored.get(revision) ?? new Set()
      this.stored.set(revision, keys.add(key))
      const delivered = this.delivered.get(revision)
      if (delivered !== undefined) this.mustHave(delivered, revision, key)
    })
  }

  private checkRevision(name: string, revision: number, changes: ChangeSet["changes"]): void {
    const current = new Map(
      changes.map((change) => [
        Buffer.from(change.key).toString("latin1"),
        change._tag === "Delete" ? "-" : `+${Buffer.from(change.value).toString("latin1")}`
      ])
    )
    const text = (delivered: ReadonlyMap<string, string>) => [...delivered].join(" ")
    const before = this.delivered.get(revision) ?? current
    this.findings.expect(
      text(before) === text(current),
      "watch",
      () => `revision ${revision} is (${text(before)}), and (${text(current)}) at ${name}`
    )
    this.delivered.set(revision, current)
    for (const key of this.stored.get(revision) ?? []) this.mustHave(current, revision, key)
  }

  private mustHave(delivered: ReadonlyMap<string, string>, revision: number, key: string): void {
    const isIncluded = delivered.get(key)?.startsWith("+") === true
    this.findings.expect(isIncluded, "watch", () => `revision ${revision} was sent without ${key}`)
  }
}
