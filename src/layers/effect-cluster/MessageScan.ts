/**
 * How far a program has looked through all that is to be done in an Effect cluster, so that a long list costs
 * no more than the work that is in it.
 *
 * A look goes on where the last one had found enough. Once all of a long list was seen, only what is new is
 * looked at for a while: requests are in the order of their ids, and these of the times at which they were
 * made. Proof: `test/layers/effect-cluster/MessageScan.test.ts`.
 */
import type { Span } from "../../domain/kv/Span.ts"
import type { Keys } from "./MessageRecords.ts"

/** A shorter list is seen as a whole by each look. */
const longRows = 2_048
/** About ten times as long as it takes to look at one. */
const restMillisPerRow = 0.1
/** The clocks of who asks, and the time until a request is stored, may differ by so much. */
const newMillis = 10_000

/** Mutable: of one program. */
export class MessageScan {
  private readonly keys: Keys
  private readonly nowMillis: () => number
  /** Where to go on. */
  private from: Uint8Array | undefined
  private rows = 0
  private restsUntilMillis = Number.NEGATIVE_INFINITY
  /** Since the last look began. */
  private isRestarted = false

  constructor(keys: Keys, nowMillis: () => number) {
    this.keys = keys
    this.nowMillis = nowMillis
  }

  /** What to look through, in this order; `isPass`: the first span belongs to a pass through all. */
  begin(wallMillis: number): { readonly isPass: boolean; readonly spans: ReadonlyArray<Span> } {
    const { keys } = this
    this.isRestarted = false
    const since = wallMillis - newMillis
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

  /** So many more were seen; `next`: where to go on, if that was not the end. */
  passed(rows: number, next: Uint8Array | undefined): void {
    if (this.isRestarted) return
    this.rows += rows
    this.from = next
    if (next !== undefined) return
    const restMillis = this.rows > longRows ? this.rows * restMillisPerRow : 0
    this.restsUntilMillis = this.nowMillis() + restMillis
  }

  /** Something old may be new again. */
  restart(): void {
    this.isRestarted = true
    this.from = undefined
    this.restsUntilMillis = Number.NEGATIVE_INFINITY
  }
}
