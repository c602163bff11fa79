/**
 * Serves all up-to-date watchers of one span with one wait, one read and one encoding (SPEC §22).
 *
 * A group serves only the ordinary case. If a read fails, or a sink declines, the watcher leaves the
 * group at its position, and its own fiber continues from there. So every error comes from that fiber. An
 * exception ends the watchers that were being served, and never reaches the code that applies entries.
 * Proof: `test/layers/store/WatchGroups.test.ts`, `test/layers/server/rpc/DirectWatchers.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { Revision } from "../../domain/Ids.ts"
import * as ChangeFrame from "../../domain/server/api/ChangeFrame.ts"
import { keyText } from "../../domain/storage/Changes.ts"
import * as Span from "../../domain/store/kv/Span.ts"
import type { ChangeFeed } from "../../domain/store/watch/ChangeFeed.ts"
import type { ChangePage } from "../../domain/store/watch/ChangeReading.ts"
import type { WatchSink } from "../../services/store/WatchSink.ts"

export interface Source {
  readonly feed: Pick<ChangeFeed, "wait">
  /** The newest applied revision. */
  readonly revision: () => Revision
  /** Reads a page of recent changes. Returns `undefined` if each watcher must read for itself. */
  readonly read: (span: Span.Span, from: Revision) => ChangePage | undefined
  /** Runs `work` in a later time slice, after all earlier work. */
  readonly later: (work: () => void) => void
  /** This many watchers are served as soon as an entry is applied. */
  readonly atOnceMax: number
}

interface Member {
  readonly sink: WatchSink
  readonly resume: (next: Effect.Effect<Revision>) => void
  /** The first revision that the watcher has not received. */
  next: Revision
  isGone: boolean
  /** The group, while it waits for a change. */
  group: Group | undefined
}

interface Watched {
  readonly span: Span.Span
  /** Equal for spans with equal bounds. */
  readonly name: string
}

interface Group {
  readonly members: Set<Member>
  readonly stopWaiting: () => void
}

/** One piece of work serves at most this many watchers, so that a large group cannot block the thread. */
const portionMax = 256

/** The groups of one node. Mutable. */
export class WatchGroups {
  private readonly source: Source
  private readonly waiting = new Map<string, Group>()
  /** The number of watchers that the last applied entry has woken so far. */
  private wokenCount = 0

  constructor(source: Source) {
    this.source = source
  }

  /**
   * Adds a watcher that has received every applied change. `resume` is called at most once, with the revision
   * at which the watcher must continue by itself. Returns a function that removes the watcher.
   */
  join(span: Span.Span, sink: WatchSink, resume: Member["resume"]): () => void {
    const { from, until } = Span.boundsOf(span, undefined)
    const name = `${from.length} ${keyText(from)}${until === undefined ? "" : ` ${keyText(until)}`}`
    const next = (this.source.revision() + 1) as Revision
    const member: Member = { sink, resume, next, isGone: false, group: undefined }
    this.wait({ span, name }, member)
    return () => {
      const { group } = member
      member.isGone = true
      member.group = undefined
      if (group?.members.delete(member) !== true || group.members.size > 0) return
      if (this.waiting.get(name) === group) this.waiting.delete(name)
      group.stopWaiting()
    }
  }

  private wait(watched: Watched, member: Member): void {
    member.group = this.waiting.get(watched.name) ?? this.open(watched)
    member.group.members.add(member)
  }

  private open(watched: Watched): Group {
    const members = new Set<Member>()
    const stopWaiting = this.source.feed.wait(watched.span, (revision, place) => {
      this.waiting.delete(watched.name)
      for (const member of members) member.group = undefined
      this.wokenCount = (place === 0 ? 0 : this.wokenCount) + members.size
      const isAtOnce =
        revision !== undefined && Math.max(place + 1, this.wokenCount) <= this.source.atOnceMax
      this.serve(watched, [...members], revision, isAtOnce ? "atOnce" : "later")
    })
    const group = { members, stopWaiting }
    this.waiting.set(watched.name, group)
    return group
  }

  /**
   * Offers the page that starts at `from`. No key in the span has changed between a member's position and
   * `from`. Members that are only catching up get no mark, or writes to other keys would cause a stream of
   * marks.
   */
  private serve(
    watched: Watched,
    members: ReadonlyArray<Member>,
    from: Revision | undefined,
    occasion: "atOnce" | "later" | "catchingUp"
  ): void {
    let page: Page | undefined
    /** The members that accepted the page, but are not up to date yet. */
    const behind: Array<Member> = []
    const servePortion = (at: number) => {
      const portion = members.slice(at, at + portionMax).filter(({ isGone }) => !isGone)
      try {
        if (at === 0) page = this.pageOf(watched.span, from, occasion !== "catchingUp")
        const declined = portion.filter((member) => !advance(member, from, page))
        for (const { sink } of portion) sink.flush()
        for (const member of declined) release(member, Effect.succeed(member.next))
      } catch (defect) {
        for (const member of portion) release(member, Effect.die(defect))
      }
      for (const member of portion) {
        if (member.isGone) continue
        if (member.next > this.source.revision()) this.wait(watched, member)
        else behind.push(member)
      }
      const isLast = at + portionMax >= members.length
      if (isLast && behind.length > 0) this.serve(watched, behind, behind[0]!.next, "catchingUp")
    }
    for (let at = 0; at < members.length; at += portionMax) {
      if (occasion === "atOnce") servePortion(at)
      else this.source.later(() => servePortion(at))
    }
  }

  private pageOf(
    span: Span.Span,
    from: Revision | undefined,
    isMarkDue: boolean
  ): Page | undefined {
    const page = from === undefined ? undefined : this.source.read(span, from)
    if (page === undefined) return undefined
    const { next, sets } = page
    if (sets.length > 0) return { next, frame: ChangeFrame.encode(sets) }
    const mark = { revision: (next - 1) as Revision, changes: [] }
    return { next, frame: isMarkDue ? ChangeFrame.encode([mark]) : undefined }
  }
}

interface Page {
  /** `undefined` if there is nothing to send. */
  readonly frame: Uint8Array | undefined
  readonly next: Revision
}

/** Moves a member past the page, if its sink accepts the page. Otherwise moves it only to `from`. */
function advance(member: Member, from: Revision | undefined, page: Page | undefined): boolean {
  if (from === undefined || from < member.next) return false
  member.next = from
  if (page === undefined) return false
  if (page.frame !== undefined && !member.sink.offer(page.frame)) return false
  member.next = page.next
  return true
}

function release(member: Member, next: Effect.Effect<Revision>): void {
  if (member.isGone) return
  member.isGone = true
  member.resume(next)
}
