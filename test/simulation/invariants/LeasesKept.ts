/**
 * Leases (SPEC §23): a key exists for as long as its holder was promised, and is gone once its lease ends.
 *
 * Checked on every read of such a key, and at the end of a run.
 */
import type { Findings } from "../Findings.ts"

export class LeasesKept {
  private readonly promised = new Map<string, number>()
  private readonly findings: Findings

  constructor(findings: Findings) {
    this.findings = findings
  }

  get keys(): ReadonlyArray<string> {
    return [...this.promised.keys()]
  }

  /** Records that the holder was promised the key until this time. */
  keeps(key: string, untilMillis: number): void {
    this.promised.set(key, Math.max(untilMillis, this.promised.get(key) ?? 0))
  }

  /** Records that the revocation of the key's lease was acknowledged. */
  ends(key: string): void {
    this.promised.set(key, Number.NEGATIVE_INFINITY)
  }

  /** Checks a read that was answered at `atMillis`. */
  seen(key: string, exists: boolean, atMillis: number): void {
    const until = this.promised.get(key) ?? Number.NEGATIVE_INFINITY
    const isRight = exists ? until !== Number.NEGATIVE_INFINITY : atMillis > until
    this.findings.expect(isRight, "lease", () =>
      exists
        ? `${key} outlives its lease`
        : `${key} is gone at ${atMillis}, promised until ${until}`
    )
  }
}
