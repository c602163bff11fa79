/**
 * Locks (SPEC §23): a lock has one holder at a time, and each holder's fencing number is greater than all
 * earlier numbers.
 *
 * Checked whenever a client enters or leaves its critical section.
 */
import type { Findings } from "../Findings.ts"

export class OneHolder {
  private holder: string | undefined = undefined
  private last = 0
  private readonly findings: Findings

  constructor(findings: Findings) {
    this.findings = findings
  }

  takes(name: string, fencing: number): void {
    const { holder, last } = this
    this.findings.expect(
      holder === undefined,
      "lock",
      () => `${name} and ${holder} both hold the lock`
    )
    this.findings.expect(
      fencing > last,
      "lock",
      () => `${name} holds the lock with fencing number ${fencing}, after ${last}`
    )
    this.holder = name
    this.last = fencing
  }

  leaves(): void {
    this.holder = undefined
  }
}
