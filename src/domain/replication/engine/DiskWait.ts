/**
 * Watches a round of the engine that waits for the disk, and so handles no message (SPEC §9).
 *
 * A slow member still gives its leader signs of life. A member whose disk hangs while the others go on is
 * *left behind*, and sends its clients to them. A wait is a hang only if it is much longer than the member's
 * previous one, and than the time that the others needed. So a steadily slow disk sends no client away.
 * Proof: `test/domain/replication/engine/DiskWait.test.ts`,
 * `test/layers/replication/engine/SlowDisks.test.ts`.
 */
import type { LogIndex, MemberId, Term } from "../../Ids.ts"
import type { Append, Heartbeat, Message } from "../raft/Message.ts"
import { NotLeader } from "./Errors.ts"

/** The two parts of a data directory, which can lie on separate disks. */
export type Disk = "log" | "state"

/** A lock of 10 s is renewed with 6.7 s left. That must cover this wait, or an election, and a retry. */
export const stalledMillis = 2_000
/** The slowest commit that the defaults bear: two syncs of 2 s, and some work. */
export const slowMillisMax = 5_000
/** A member that has waited this long gives no more signs of life. */
const signMillisMax = 2 * slowMillisMax

/** What the member knows when the timer fires. */
export interface Standing {
  readonly id: MemberId
  /** The term in memory, which may not be durable yet. */
  readonly term: Term
  /** The highest index that this member knows to be committed. */
  readonly commit: LogIndex
  /** The first entry that is not on this member's disk. */
  readonly unstoredIndex: LogIndex
}

export interface LeftBehind {
  readonly disk: Disk
  /** The member that leads now. */
  readonly leader: MemberId
}

/** One write of an arriving snapshot. */
interface Staging {
  readonly disk: Disk
  leader: MemberId
  millis: number
  /** The part of that time in which a leader was at work. A silent one may wait for its own disk. */
  heardMillis: number
}

/** The mutable state of one engine. It counts the timer's ticks, so a blocked thread is not a slow disk. */
export class DiskWait {
  /** How long the latest write to the log took, to one tick. */
  writeMillis = 0
  private readonly tickMillis: number
  private readonly isAwaited = { log: false, state: false }
  private ticks = 0
  /** The round's wait when the present wait for each disk began. */
  private readonly beganAtMillis = { log: 0, state: 0 }
  /** The longest recent wait for the state. Most rounds do not wait for it, so this fades with time. */
  private stateMillis = 0
  /** The wait at which the others had committed an entry without this member. */
  private passedAtMillis: number | undefined = undefined
  /** The most telling message of a leader in this tick. */
  private news: Append | Heartbeat | undefined = undefined
  /** Set from the moment in which a round is left behind, until the next round. */
  private behind: LeftBehind | undefined = undefined
  /** The writes of arriving snapshots. They run beside the rounds. */
  private readonly stagings = new Set<Staging>()
  private stagingMillis = 0
  /** The time since the latest message of a leader. */
  private silentMillis = 0

  constructor(tickMillis: number) {
    this.tickMillis = tickMillis
  }

  /** The disk for which the engine waits now. */
  get disk(): Disk | undefined {
    if (this.isAwaited.log) return "log"
    return this.isAwaited.state ? "state" : undefined
  }

  get leftBehind(): LeftBehind | undefined {
    // A member that needs a snapshot is behind in any case. One of these waits can span four commits.
    for (const staging of this.stagings)
      if (staging.heardMillis > slowMillisMax + 3 * Math.max(this.writeMillis, this.stagingMillis))
        return staging
    return this.behind
  }

  /** The longest of the present waits, in a round or beside it. */
  get longest(): { readonly disk: Disk; readonly millis: number } | undefined {
    const { disk, millis } = this
    let longest = disk === undefined ? undefined : { disk, millis }
    for (const staging of this.stagings)
      if (staging.millis > (longest?.millis ?? 0)) longest = staging
    return longest
  }

  /** How long this round has waited. Its first tick can fire at once, so that one does not count. */
  get millis(): number {
    return Math.max(0, this.ticks - 1) * this.tickMillis
  }

  roundBegan(): void {
    this.ticks = 0
    this.passedAtMillis = undefined
    this.behind = undefined
  }

  stopped(): void {
    this.isAwaited.log = false
    this.isAwaited.state = false
    this.stagings.clear()
    this.roundBegan()
  }

  began(disk: Disk): void {
    this.isAwaited[disk] = true
    this.beganAtMillis[disk] = this.millis
  }

  ended(disk: Disk): void {
    this.isAwaited[disk] = false
    const millis = Math.min(this.millis - this.beganAtMillis[disk], slowMillisMax)
    if (disk === "log") this.writeMillis = millis
    else this.stateMillis = Math.max(this.stateMillis, millis)
  }

  /** Call this before a write of `leader`'s snapshot. Call the result when that write has ended. */
  staging(leader: MemberId): () => void {
    const staging: Staging = { disk: "state", leader, millis: 0, heardMillis: 0 }
    this.stagings.add(staging)
    return () => {
      this.stagings.delete(staging)
      this.stagingMillis = Math.min(staging.millis, slowMillisMax)
    }
  }

  /** Call this when a message arrives, before it enters the inbox. */
  heard(message: Message): void {
    if (message._tag !== "Append" && message._tag !== "Heartbeat") return
    const { news = message } = this
    if ((message.term - news.term || message.commit - news.commit) >= 0) this.news = message
  }

  /** Call this when the timer fires. Returns the sign of life that the leader should get now, if any. */
  tick(standing: () => Standing): Message | undefined {
    const { disk, news } = this
    this.news = undefined
    this.silentMillis = news === undefined ? this.silentMillis + this.tickMillis : 0
    for (const staging of this.stagings) {
      staging.millis += this.tickMillis
      if (this.silentMillis <= stalledMillis) staging.heardMillis += this.tickMillis
      staging.leader = news?.from ?? staging.leader
    }
    if (disk === undefined) {
      this.stateMillis = Math.max(0, this.stateMillis - this.tickMillis)
      return undefined
    }
    this.ticks += 1
    if (news === undefined || this.millis === 0) return undefined
    const { commit, id, term, unstoredIndex } = standing()
    if (news.term < term) return undefined
    if (Math.max(commit, news.commit) >= unstoredIndex) this.passedAtMillis ??= this.millis
    const isElectedWithout = news.term > term
    if (this.millis >= stalledMillis + (isElectedWithout ? 0 : 2 * this.usualMillis))
      this.behind = { disk, leader: news.from }
    if (isElectedWithout || this.millis > signMillisMax) return undefined
    return { _tag: "HeartbeatResponse", from: id, to: news.from, term, readPosition: 0 }
  }

  /** How long a commit takes at present. While the others cannot commit either, no wait is too long. */
  private get usualMillis(): number {
    if (this.passedAtMillis === undefined) return Number.POSITIVE_INFINITY
    const ownMillis = Math.max(this.writeMillis, this.isAwaited.state ? this.stateMillis : 0)
    return Math.min(Math.max(this.passedAtMillis, ownMillis), slowMillisMax)
  }
}

/** What a member that is left behind tells its operator. */
export const detailOf = (disk: Disk): string =>
  `the disk that holds this node's ${disk} does not complete a write, and the other members go on without it`

export const isDetail = (detail: string): boolean =>
  detail === detailOf("log") || detail === detailOf("state")

/** What such a member tells its clients. They then try another member. */
export const refusalOf = (disk: Disk): NotLeader =>
  new NotLeader({ leader: undefined, isLate: true, detail: `${detailOf(disk)}; use one of them` })
