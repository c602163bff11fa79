/**
 * The append guard: keeps plaintext from entering the log above an effective cutover marker, whatever
 * the races above it (SPEC §10).
 *
 * The guard tracks the markers in `(applied, last]`. While a marker counts, or once the cutover is applied,
 * it accepts only proposals that will be sealed. Otherwise it accepts only plaintext proposals. It must know
 * every marker in the log, so every change of the log is reported to it, whichever leader made the change.
 * Proof: `test/domain/engine/AppendGuard.test.ts`.
 */
import * as Command from "../encryption/Command.ts"
import type { LogIndex } from "../Ids.ts"
import * as ProposalEnvelope from "../log/ProposalEnvelope.ts"
import type { Entry } from "../raft/Entry.ts"

/** Mutable: one per engine, driven by its single fiber. */
export class AppendGuard {
  /** The indexes of the markers, in ascending order. */
  private markers: Array<LogIndex> = []
  private isCutOver: boolean

  constructor(options: { readonly isCutOver: boolean }) {
    this.isCutOver = options.isCutOver
  }

  /** Whether a marker counts. If so, only proposals that will be sealed may be appended. */
  get markerCounts(): boolean {
    return this.isCutOver || this.markers.length > 0
  }

  /** May a proposal be appended now? */
  letsIn(proposal: { readonly toBeSealed: boolean }): boolean {
    return proposal.toBeSealed === this.markerCounts
  }

  /** These entries were written. They replace everything from the index of the first entry on. */
  appended(entries: ReadonlyArray<Entry>): void {
    const first = entries[0]
    if (first === undefined) return
    this.truncated(first.index)
    for (const entry of entries) if (isMarker(entry)) this.markers.push(entry.index)
  }

  /** This leader has appended a plaintext proposal. A marker counts from now on, before it is durable. */
  proposed(index: LogIndex, body: Uint8Array): void {
    if (Command.isEnableRaftEnvelope(body)) this.markers.push(index)
  }

  /** Every entry at or above `from` is gone. */
  truncated(from: LogIndex): void {
    while (this.markers.length > 0 && this.markers.at(-1)! >= from) this.markers.pop()
  }

  /** The state has reached `index`, by apply or by a snapshot. A stale marker no longer counts. */
  applied(index: LogIndex, { isCutOver }: { readonly isCutOver: boolean }): void {
    this.isCutOver = isCutOver
    while (this.markers.length > 0 && this.markers[0]! <= index) this.markers.shift()
  }
}

/**
 * The answer matters only where SPEC §10 makes bodies plaintext: while no marker counts, or below a marker.
 * A sealed body is never mistaken for a marker: it starts with the envelope's version, not that opcode.
 */
function isMarker(entry: Entry): boolean {
  if (entry.kind !== "normal") return false
  const body = ProposalEnvelope.bodyOf(entry.data)
  return body !== undefined && Command.isEnableRaftEnvelope(body)
}
