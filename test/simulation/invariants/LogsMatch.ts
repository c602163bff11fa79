/**
 * I2 of SPEC §19: two entries with the same index and term are identical, and so are all entries before them.
 * Checked on every log write. By induction, comparing the entry and the previous term is enough.
 */
import type { Findings } from "../Findings.ts"
import type { Written } from "../SimulatedDisk.ts"

interface RecordedEntry {
  readonly checksum: number
  readonly previousTerm: number | undefined
  readonly name: string
}

export class LogsMatch {
  private readonly entries = new Map<string, RecordedEntry>()
  private readonly findings: Findings

  constructor(findings: Findings) {
    this.findings = findings
  }

  /** `previous` is the preceding entry on the same disk, or `undefined` if it was compacted. */
  written(name: string, index: number, entry: Written, previous: Written | undefined): void {
    const position = `${entry.term}/${index}`
    const other = this.entries.get(position)
    const previousTerm = previous?.term ?? other?.previousTerm
    this.entries.set(position, { checksum: entry.checksum, previousTerm, name })
    if (other === undefined) return
    const isSame =
      other.checksum === entry.checksum &&
      (other.previousTerm === undefined || other.previousTerm === previousTerm)
    if (!isSame) this.findings.violated("I2", `${other.name} and ${name} differ at ${position}`)
  }
}
