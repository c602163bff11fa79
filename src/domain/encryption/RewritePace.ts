/**
 * Measures the speed of a rewrite (the re-encryption of stored rows), or of the requests beside it. The speed
 * is the mean rate at which a counter grew within a window of time, by default the last minute.
 *
 * Proof: `test/domain/encryption/RewritePace.test.ts`.
 */

interface Sample {
  readonly atMillis: number
  readonly count: number
}

/** Computes the rate of one progress counter from its recent samples. The class is mutable. */
export class RewritePace {
  private samples: ReadonlyArray<Sample> = []
  private readonly windowMillis: number

  constructor(windowMillis = 60_000) {
    this.windowMillis = windowMillis
  }

  /**
   * Adds a sample. If its count is lower than the previous sample's count, the rewrite has restarted, so the
   * earlier samples are dropped.
   */
  look(sample: Sample): void {
    const last = this.samples.at(-1)
    const earlier = last !== undefined && sample.count < last.count ? [] : this.samples
    const isRecent = ({ atMillis }: Sample) => atMillis >= sample.atMillis - this.windowMillis
    this.samples = [...earlier.filter(isRecent), sample]
  }

  /** Returns how much the counter grows per second. The result is `undefined` until there are two samples. */
  rate(): number | undefined {
    const [first, last] = [this.samples[0], this.samples.at(-1)]
    if (first === undefined || last === undefined || last.atMillis <= first.atMillis) {
      return undefined
    }
    return (1_000 * (last.count - first.count)) / (last.atMillis - first.atMillis)
  }
}
