/**
 * An index of waiting watchers. The index finds the watchers of a changed key without scanning all watchers
 * (SPEC §22).
 *
 * Proof: `ChangeFeed.test.ts` compares the results with those of a scan of all watchers.
 */
import type { Revision } from "../../Ids.ts"
import { keyText } from "../../storage/Changes.ts"
import * as Span from "../kv/Span.ts"
import * as IntervalTree from "./IntervalTree.ts"

/**
 * The callback that wakes a watcher. If `revision` is set, the watcher has no unread changes before that
 * revision, and can skip ahead to it. If `revision` is `undefined`, the watcher must continue from its last
 * position.
 */
export type Wake = (revision: Revision | undefined) => void

interface Range extends IntervalTree.Interval {
  readonly waiting: Set<Wake>
}

/**
 * A mutable index of watchers. It holds each watched key as a string with one character per byte, so that the
 * strings sort in the same order as the bytes.
 */
export class WatcherIndex {
  private readonly keys = new Map<string, Set<Wake>>()
  /** The watchers of prefixes and key ranges. The watchers of single keys are in `keys`. */
  private ranges: IntervalTree.IntervalTree<Range> = undefined

  get isEmpty(): boolean {
    return this.keys.size === 0 && this.ranges === undefined
  }

  /** Registers a watcher, and returns the function that unregisters it. */
  add(span: Span.Span, wake: Wake): () => void {
    const bounds = Span.boundsOf(span, undefined)
    const from = keyText(bounds.from)
    const until = bounds.until && keyText(bounds.until)
    return until === `${from}\0` ? this.addKey(from, wake) : this.addRange({ from, until }, wake)
  }

  /** Wakes every watcher whose span contains this key. */
  changed(key: Uint8Array, revision: Revision): void {
    if (this.isEmpty) return
    const text = keyText(key)
    const ranges = IntervalTree.containing(this.ranges, text)
    call(this.keys.get(text), revision)
    for (const { waiting } of ranges) call(waiting, revision)
  }

  /** Wakes every watcher. */
  wakeAll(revision: Revision | undefined): void {
    const ranges = [...IntervalTree.all(this.ranges)]
    for (const waiting of [...this.keys.values()]) call(waiting, revision)
    for (const { waiting } of ranges) call(waiting, revision)
  }

  private addKey(key: string, wake: Wake): () => void {
    const waiting = this.keys.get(key) ?? new Set()
    this.keys.set(key, waiting.add(wake))
    return () => {
      if (waiting.delete(wake) && waiting.size === 0) this.keys.delete(key)
    }
  }

  private addRange(bounds: IntervalTree.Interval, wake: Wake): () => void {
    let range = IntervalTree.find(this.ranges, bounds)
    if (range === undefined) {
      range = { ...bounds, waiting: new Set() }
      this.ranges = IntervalTree.add(this.ranges, range)
    }
    const { waiting } = range
    waiting.add(wake)
    return () => {
      if (waiting.delete(wake) && waiting.size === 0) {
        this.ranges = IntervalTree.remove(this.ranges, bounds)
      }
    }
  }
}

/** Wakes these watchers. Skips any watcher that an earlier callback in the loop has unregistered. */
function call(waiting: ReadonlySet<Wake> | undefined, revision: Revision | undefined): void {
  if (waiting === undefined) return
  for (const wake of [...waiting]) if (waiting.has(wake)) wake(revision)
}
