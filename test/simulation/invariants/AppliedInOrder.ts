/**
 * I5 of SPEC §19: only committed entries are applied, in order, and each opening resumes from its state's
 * index. Checked on every state commit. An entry that is applied twice or skipped shows up in the state (I6)
 * and in the revisions of the writes (`AppliedOnce`).
 */
import type { Findings } from "../Findings.ts"
import type { CommittedStays } from "./CommittedStays.ts"

export class AppliedInOrder {
  private readonly applied = new Map<string, number>()
  private readonly findings: Findings
  private readonly committed: CommittedStays

  constructor(findings: Findings, committed: CommittedStays) {
    this.findings = findings
    this.committed = committed
  }

  /** Called when a state commit of this node records this applied position. */
  appliedThrough(name: string, index: number, term: number): void {
    const before = this.applied.get(name) ?? 0
    this.applied.set(name, index)
    const { findings, committed } = this
    const backwardsText = `${name} has applied ${index} after ${before}`
    if (!findings.expect(index >= before, "I5", () => backwardsText)) return
    const isCommitted = index <= committed.through
    const earlyText = `${name} has applied ${index}; committed is ${committed.through}`
    if (!findings.expect(isCommitted, "I5", () => earlyText)) return
    const entry = committed.at(index)
    const otherTermText = `${name} has applied ${term}/${index}; committed is ${entry?.term}/${index}`
    findings.expect(entry === undefined || entry.term === term, "I5", () => otherTermText)
  }

  /** Called when a snapshot or a crash replaces the node's state. */
  begins(name: string, index: number): void {
    this.applied.set(name, index)
  }
}
