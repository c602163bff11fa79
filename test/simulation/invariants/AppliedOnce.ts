/**
 * Exactly once (SPEC §7): a write in a session gets one revision, however often it is retried. Checked on
 * every answer to a write and on every read.
 */
import type { Findings } from "../Findings.ts"

export class AppliedOnce {
  private readonly revisions = new Map<string, number>()
  private readonly findings: Findings

  constructor(findings: Findings) {
    this.findings = findings
  }

  /** Records the revision that a client observed for this write of this key. */
  seen(key: string, number: number, revision: number): void {
    const write = `${key}: ${number}`
    const previous = this.revisions.get(write)
    if (previous === undefined) this.revisions.set(write, revision)
    else if (previous !== revision) {
      this.findings.violated("once", `${write} has revision ${previous} and ${revision}`)
    }
  }
}
