/**
 * The invariants that hold in every cluster at all times (SPEC §19, I1–I6). The checks observe only what
 * members persist, send, commit and apply. A failed check names the broken invariant.
 */
import type { LogIndex, MemberId, Term } from "../../../../../src/domain/Ids.ts"
import type { Entry } from "../../../../../src/domain/replication/raft/Entry.ts"
import type { Membership } from "../../../../../src/domain/replication/raft/Membership.ts"
import type { Message } from "../../../../../src/domain/replication/raft/Message.ts"
import type { Raft } from "../../../../../src/domain/replication/raft/Raft.ts"
import type { Status } from "../../../../../src/domain/replication/raft/Status.ts"
import type { MemoryLog } from "./MemoryLog.ts"

/** Some invariant does not hold. */
export class SafetyViolated extends Error {
  override readonly name = "SafetyViolated"
}

/** What a check needs to see of a member. */
export interface Observed {
  readonly id: MemberId
  readonly raft: Raft
  readonly disk: MemoryLog
}

export class SafetyChecks {
  private readonly leaders = new Map<Term, MemberId>()
  private readonly votes = new Map<string, MemberId>()
  /** Maps a position to the content of its entry and the term of the previous entry. */
  private readonly entries = new Map<string, string>()
  private readonly committed = new Map<LogIndex, string>()
  private readonly checkedCommit = new Map<Raft, LogIndex>()
  private readonly terms = new Map<MemberId, Term>()
  private readonly states = new Map<LogIndex, string>()
  /** The highest index any member has known to be committed. */
  committedMax = 0 as LogIndex

  /** Call this after every step, for every member that took part in the step. */
  member(member: Observed, disks: ReadonlyMap<MemberId, MemoryLog>): void {
    const status = member.raft.status()
    const { term } = member.disk.hardState
    demand(term >= (this.terms.get(member.id) ?? 0), `the term of ${member.id} went back`)
    demand(status.term >= term, `${member.id} is behind its own disk`)
    this.terms.set(member.id, term)
    if (status.role === "Leader") this.leader(member, status)
    this.commit(member, status, disks)
  }

  /** I1, and that a leader has every committed entry (thesis §3.6.4). */
  private leader(member: Observed, { firstIndex, term }: Status): void {
    const earlier = this.leaders.get(term)
    if (earlier === member.id) return
    demand(earlier === undefined, `${earlier} and ${member.id} lead in term ${term}`)
    this.leaders.set(term, member.id)
    for (let index = firstIndex; index <= this.committedMax; index++) {
      const committed = this.committed.get(index)
      const own = entryAt(member, index)
      demand(
        committed === undefined || (own !== undefined && contentOf(own) === committed),
        `leader ${member.id} of term ${term} lacks the committed entry ${index}`
      )
    }
  }

  /** I3 and I4: a committed entry never changes, and was durable on a quorum before it was committed. */
  private commit(
    member: Observed,
    { commit, firstIndex, membership }: Status,
    disks: ReadonlyMap<MemberId, MemoryLog>
  ): void {
    const checked = this.checkedCommit.get(member.raft) ?? 0
    if (commit <= checked) return
    for (let index = Math.max(checked + 1, firstIndex); index <= commit; index++) {
      const entry = entryAt(member, index as LogIndex)
      demand(entry !== undefined, `${member.id} committed ${index}, which it does not hold`)
      const earlier = this.committed.get(entry.index)
      demand(
        earlier === undefined || earlier === contentOf(entry),
        `${member.id} committed another entry at ${index}`
      )
      if (earlier !== undefined) continue
      this.durable(entry, membership, disks)
      this.committed.set(entry.index, contentOf(entry))
    }
    this.checkedCommit.set(member.raft, commit)
    if (commit > this.committedMax) this.committedMax = commit
  }

  private durable(
    { index, term }: Entry,
    { voters, votersOutgoing }: Membership,
    disks: ReadonlyMap<MemberId, MemoryLog>
  ): void {
    for (const half of [voters, votersOutgoing]) {
      const holders = half.filter((id) => disks.get(id)?.term(index) === term)
      const compacted = half.filter((id) => (disks.get(id)?.firstIndex() ?? 0) > index + 1)
      demand(
        half.length === 0 || (holders.length + compacted.length) * 2 > half.length,
        `${index} was committed, but only [${holders}] of [${half}] hold it`
      )
    }
  }

  /** I2: two entries at the same position are equal, and so are their predecessors. */
  persisted({ disk, id }: Pick<Observed, "disk" | "id">, entries: ReadonlyArray<Entry>): void {
    let before = disk.term(((entries[0]?.index ?? 1) - 1) as LogIndex)
    for (const entry of entries) {
      const content = `${contentOf(entry)} after term ${before}`
      const position = `${entry.term}/${entry.index}`
      const earlier = this.entries.get(position) ?? content
      demand(earlier === content, `${id} holds another entry at ${position}`)
      this.entries.set(position, content)
      before = entry.term
    }
  }

  /** Thesis §3.4: one vote per term, also across restarts. */
  sent(message: Message): void {
    if (message._tag !== "VoteResponse" || !message.granted) return
    const ballot = `${message.from} in ${message.term}`
    const earlier = this.votes.get(ballot) ?? message.to
    demand(earlier === message.to, `${ballot} voted for ${earlier} and ${message.to}`)
    this.votes.set(ballot, message.to)
  }

  /** I5: an entry is applied in order, and not before it is durable in the member's own log. */
  applied(member: Pick<Observed, "disk" | "id">, entry: Entry, before: LogIndex): void {
    demand(entry.index === before + 1, `${member.id} applied ${entry.index} after ${before}`)
    demand(
      member.disk.term(entry.index) === entry.term,
      `${member.id} applied ${entry.index} before it was durable`
    )
    demand(
      this.committed.get(entry.index) === contentOf(entry),
      `${member.id} applied a different entry than was committed at ${entry.index}`
    )
  }

  /** I6: members with the same applied index have the same state. */
  state(id: MemberId, index: LogIndex, digest: string): void {
    const earlier = this.states.get(index) ?? digest
    demand(earlier === digest, `the state of ${id} at ${index} differs from another member's`)
    this.states.set(index, digest)
  }

  /** I10: a read sees everything that any member had committed when the read was requested. */
  read(id: MemberId, index: LogIndex, floor: LogIndex): void {
    demand(index >= floor, `${id} may read at ${index}, but ${floor} was committed before`)
  }
}

/** Returns the content of an entry without its index. */
export const contentOf = ({ data, kind, term }: Entry): string =>
  `${term} ${kind} ${Buffer.from(data).toString("hex")}`

/** Returns an entry as the member sees it, including the unsaved tail. */
const entryAt = ({ raft }: Observed, index: LogIndex): Entry | undefined =>
  raft.entriesFrom(index, 0)?.[0]

function demand(condition: boolean, message: string): asserts condition {
  if (!condition) throw new SafetyViolated(message)
}
