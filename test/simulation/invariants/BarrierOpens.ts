/**
 * I11 of SPEC §19: a closed barrier always has a running cutover that will open it. Once the cluster can make
 * progress again, the barrier opens within a bounded time. Checked after every turn of every node, and by
 * `Simulation.ts` at the end of a run.
 */
import type { Findings } from "../Findings.ts"

/** Allows half a second for the drain, and then time for the marker to commit or its term to end. */
export const closedMillisMax = 3_000

export interface Barrier {
  readonly isClosed: boolean
  /** Whether a cutover is running on this node. */
  readonly isRunning: boolean
}

export class BarrierOpens {
  private readonly closedSince = new Map<string, number>()
  private readonly findings: Findings
  private readonly now: () => number
  private worksSince: number | undefined = undefined

  constructor(findings: Findings, now: () => number) {
    this.findings = findings
    this.now = now
  }

  /** Records that the cluster can make progress from now on. */
  works(): void {
    this.worksSince ??= this.now()
  }

  /** Forgets the barrier of a node that has stopped. */
  stopped(name: string): void {
    this.closedSince.delete(name)
  }

  turned(name: string, { isClosed, isRunning }: Barrier): void {
    if (!isClosed) {
      if (this.closedSince.size > 0) this.closedSince.delete(name)
      return
    }
    if (!isRunning)
      this.findings.violated("I11", `${name} has a closed barrier, but no running cutover`)
    const since = this.closedSince.get(name) ?? this.now()
    this.closedSince.set(name, since)
    if (this.worksSince === undefined) return
    const millis = this.now() - Math.max(since, this.worksSince)
    if (millis <= closedMillisMax) return
    this.findings.violated("I11", `the barrier of ${name} is closed for ${Math.round(millis)} ms`)
  }
}
