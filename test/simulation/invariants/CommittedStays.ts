/**
 * I3 of SPEC §19: a committed entry never changes, and no disk that held it loses it, even in a crash.
 *
 * Remembers every entry that a leader's core or a durable hard state has marked as committed. Checked when a
 * leader commits, and on every log write.
 */
import type { Findings } from "../Findings.ts"
import type { Written } from "../SimulatedDisk.ts"

export class CommittedStays {
  private readonly committed = new Map<number, Written & { readonly name: string }>()
  private readonly findings: Findings
  /** The highest index that any node has considered committed. */
  through = 0

  constructor(findings: Findings) {
    this.findings = findings
  }

  at(index: number): Written | undefined {
    return this.committed.get(index)
  }

  /** Records that a node considers this entry committed. */
  claimed(name: string, index: number, entry: Written): void {
    const recorded = this.committed.get(index)
    if (recorded === undefined) {
      this.committed.set(index, { ...entry, name })
      this.through = Math.max(this.through, index)
      return
    }
    if (recorded.term === entry.term && recorded.checksum === entry.checksum) return
    const text = `${index} is committed in term ${recorded.term} at ${recorded.name}`
    this.findings.violated("I3", `${text}, and in term ${entry.term} at ${name}`)
  }

  /** Called when a disk no longer holds the entry. Entries through `beginsAfter` are in its state instead. */
  lost(name: string, index: number, entry: Written, beginsAfter: number): void {
    const recorded = this.committed.get(index)
    if (recorded?.term !== entry.term || index <= beginsAfter) return
    this.findings.violated("I3", `${name} has lost ${index}, which was committed`)
  }
}
