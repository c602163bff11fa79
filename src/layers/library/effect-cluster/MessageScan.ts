/**
 * Tracks a program's position in the list of pending requests, so that polling a long list stays cheap.
 *
 * A pass is one read of the whole list, and can take several polls. Each poll resumes where the previous poll
 * stopped. If the list is long, there is a pause between passes. During the pause, polls read only recent
 * requests, which are cheap to find because request ids sort by creation time.
 * Proof: `test/layers/library/effect-cluster/MessageScan.test.ts`.
 */
import type { Span } from "../../../domain/store/kv/Span.ts"
import type { Keys } from "./MessageRecords.ts"

/** A list with at most this many rows is always read in full, with no pause between passes. */
const longRows = 2_048
/**
 * After a full pass over a long list, the next pass is delayed by this much for each row. The delay is about
 * ten times the time needed to read the row.
 */
const restMillisPerRow = 0.1
/** A request counts as recent up to this age, which allows for clock skew and slow writes at the sender. */
const recentMillis = 10_000

/** A program's position in the list of pending requests. Each program has one mutable instance. */
export class MessageScan {
  private readonly keys: Keys
  private readonly nowMillis: () => number
  /** The key at which the current pass resumes. */
  private from: Uint8Array | undefined
  private rows = 0
  private restsUntilMillis = Number.NEGATIVE_INFINITY
  /** Whether `restart` was called since the last poll began. */
  private isRestarted = false

  constructor(keys: Keys, nowMillis: () => number) {
    this.keys = keys
    this.nowMillis = nowMillis
  }

  /** Returns the spans to read, in order. If `isPass` is true, the first span is part of a full pass. */
  begin(wallMillis: number): { readonly isPass: boolean; readonly spans: ReadonlyArray<Span> } {
    const { keys } = this
    this.isRestarted = false
    const since = wallMillis - recentMillis
    const until = keys.pendingAfter(wallMillis)
    const recent: ReadonlyArray<Span> = [
      { _tag: "Between", from: keys.pendingMadeAt(since), until: keys.pendingAfter(0) },
      { _tag: "Between", from: keys.pendingAfter(since), until }
    ]
    if (this.from !== undefined) {
      return { isPass: true, spans: [{ _tag: "Between", from: this.from, until }, ...recent] }
    }
    if (this.nowMillis() < this.restsUntilMillis) return { isPass: false, spans: recent }
    this.rows = 0
    return { isPass: true, spans: [{ _tag: "Between", from: keys.allPending, until }] }
  }

  /**
   * Advances the current pass by `rows` rows. `next` is the key to resume at, or `undefined` if the pass is
   * complete.
   */
  passed(rows: number, next: Uint8Array | undefined): void {
    if (this.isRestarted) return
    this.rows += rows
    this.from = next
    if (next !== undefined) return
    const restMillis = this.rows > longRows ? this.rows * restMillisPerRow : 0
    this.restsUntilMillis = this.nowMillis() + restMillis
  }

  /** Starts a new full pass, because an old request may need to be delivered again. */
  restart(): void {
    this.isRestarted = true
    this.from = undefined
    this.restsUntilMillis = Number.NEGATIVE_INFINITY
  }
}
