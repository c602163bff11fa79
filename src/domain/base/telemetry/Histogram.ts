/**
 * A histogram of numbers in fixed buckets, cheap enough for every log write.
 *
 * `state()` returns an object in the shape of Effect's `Metric.HistogramState`, so Effect can read that
 * object directly. Each sample is counted exactly once.
 * Proof: `test/domain/base/telemetry/Histogram.test.ts`.
 */
import { invariant } from "../../Invariant.ts"

export interface HistogramState {
  /** Upper bound of each bucket, and how many samples are at or below it. */
  readonly buckets: ReadonlyArray<[bound: number, count: number]>
  readonly count: number
  readonly min: number
  readonly max: number
  readonly sum: number
}

/** Counts samples in buckets. Mutable, so only one component should record samples in each instance. */
export class Histogram {
  /** The upper bounds of the buckets, ascending. A sample above the last bound is in no bucket. */
  readonly bounds: ReadonlyArray<number>
  private readonly counts: Array<number>
  private count = 0
  private sum = 0
  private min = Number.MAX_VALUE
  private max = -Number.MAX_VALUE

  constructor(bounds: ReadonlyArray<number>) {
    invariant(
      bounds.every((bound, at) => at === 0 || bounds[at - 1]! < bound),
      "the bounds of a histogram ascend"
    )
    this.bounds = bounds
    this.counts = bounds.map(() => 0)
  }

  record(sample: number): void {
    let bucket = 0
    while (bucket < this.bounds.length && sample > this.bounds[bucket]!) bucket++
    if (bucket < this.counts.length) this.counts[bucket]! += 1
    this.count += 1
    this.sum += sample
    if (sample < this.min) this.min = sample
    if (sample > this.max) this.max = sample
  }

  state(): HistogramState {
    let below = 0
    const buckets = this.bounds.map((bound, at): [number, number] => {
      below += this.counts[at]!
      return [bound, below]
    })
    const { count, max, min, sum } = this
    return { buckets, count, min, max, sum }
  }
}
