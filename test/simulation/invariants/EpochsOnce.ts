/**
 * A writer's epoch under a Raft DEK belongs to one opening (SPEC §6). Otherwise an old copy or a clone of a
 * disk would go unnoticed. Checked on every state commit, across all nodes and openings.
 */
import type { Changes } from "../../../src/domain/storage/Changes.ts"
import type { Findings } from "../Findings.ts"

const rowPrefix = 0x02

export class EpochsOnce {
  private readonly openings = new Map<string, string>()
  private readonly findings: Findings

  constructor(findings: Findings) {
    this.findings = findings
  }

  /** Called before a state commits these changes. */
  committed(changes: Changes): void {
    changes.forEach((table, key, { value }) => {
      if (table !== "writers" || value === undefined || key.charCodeAt(0) !== rowPrefix) return
      // `prefix(1) ‖ keyId(4) ‖ writerId(2)` → `version(1) ‖ firstEpoch(2) ‖ lastEpoch(2) ‖ openingId(16)`.
      const [row, bytes] = [Buffer.from(key, "latin1"), Buffer.from(value)]
      const [keyId, writerId] = [row.readUInt32BE(1), row.readUInt16BE(5)]
      const epoch = `epoch ${bytes.readUInt16BE(3)} of writer ${writerId} under key ${keyId}`
      this.registered(epoch, bytes.toString("hex", 5, 21))
    })
  }

  registered(epoch: string, opening: string): void {
    const before = this.openings.get(epoch)
    this.openings.set(epoch, opening)
    const isSameOpening = before === undefined || before === opening
    this.findings.expect(isSameOpening, "epochs", () => `${epoch} belongs to two openings`)
  }
}
