/**
 * The invariant `falseAlarm` (SPEC §26): no member with a healthy disk is marked, or stops voting because
 * of a rollback. An alarm is reported at the end of a run, so that it never hides the violation that caused
 * it.
 */
import { DamageMark } from "../../../src/services/replication/DamageMark.ts"
import { type Swap, seen } from "../../support/SwappedLayers.ts"
import type { Findings } from "../Findings.ts"
import type { SimulatedDisk } from "../SimulatedDisk.ts"

export class NoFalseAlarm {
  /** Without a majority, a difference marks both sides with `differs`, which stops neither. */
  mayDiffer = false
  onMark: (name: string, reason: string) => void = () => {}
  private first: string | undefined
  private readonly disks = new Set<SimulatedDisk>()

  swapOf(disk: SimulatedDisk): Swap {
    const { name, opening } = disk
    this.disks.add(disk)
    return seen(DamageMark, (mark) => {
      const { set: original } = mark
      const set: typeof original = (reason) => {
        const before = mark.current()
        original(reason)
        if (disk.opening !== opening || mark.current() === before) return
        this.onMark(name, reason)
        if (disk.isStateDamaged) disk.markedState = disk.state
        if (disk.isStateDamaged || (reason === "differs" && this.mayDiffer)) return
        this.first ??= `${name} is healthy, but has the mark ${reason}`
      }
      Object.assign(mark, { set })
    })
  }

  report(findings: Findings): void {
    if (this.first !== undefined) findings.violated("falseAlarm", this.first)
    for (const { isRolledBack, meta, name } of this.disks) {
      if (meta.has("note/rollback") && !isRolledBack)
        findings.violated("falseAlarm", `${name} reports a rollback`)
    }
  }
}
