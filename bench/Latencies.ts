/** Collects the latencies of calls, from its creation on. Mutable. */
export class Latencies {
  private readonly startMillis = performance.now()
  private readonly samples: Array<number> = []

  add(millis: number): void {
    this.samples.push(millis)
  }

  seconds(): number {
    return (performance.now() - this.startMillis) / 1_000
  }

  summary(): string {
    const sorted = Float64Array.from(this.samples).sort()
    if (sorted.length === 0) return "none"
    const at = (share: number): string => sorted[Math.ceil(share * sorted.length) - 1]!.toFixed(1)
    const rate = Math.round(sorted.length / this.seconds())
    return `${rate}/s, median ${at(0.5)} ms, p99 ${at(0.99)} ms, longest ${at(1)} ms`
  }
}
