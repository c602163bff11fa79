/**
 * The cutover marker is the log entry after which proposals are sealed (encrypted). The append guard ensures
 * that no plaintext proposal follows the marker, even if a request races with the cutover (SPEC §10).
 *
 * Once a marker is in the log, the guard accepts only proposals that will be sealed. Before that, it accepts
 * only plaintext proposals. A marker can also disappear, because a new leader can overwrite uncommitted
 * entries. So the guard tracks each marker until that marker is applied or overwritten. The engine must
 * therefore notify the guard whenever the log changes, on followers too.
 * Proof: `test/domain/replication/engine/AppendGuard.test.ts`.
 */
import * as Command from "../../encryption/Command.ts"
import type { LogIndex } from "../../Ids.ts"
import * as ProposalEnvelope from "../log/ProposalEnvelope.ts"
import type { Entry } from "../raft/Entry.ts"

/**
 * Decides whether a proposal may be appended to the log. The class is mutable. Each engine has one guard,
 * which only the engine's fiber uses.
 */
export class AppendGuard {
  /** The log indexes of the cutover markers that are not applied yet, in ascending order. */
  private markers: Array<LogIndex> = []
  private isCutOver: boolean

  constructor(options: { readonly isCutOver: boolean }) {
    this.isCutOver = options.isCutOver
  }

  /** Whether the cutover is applied or its marker is in the log. If so, new proposals must be sealed. */
  get markerCounts(): boolean {
    return this.isCutOver || this.markers.length > 0
  }

  /** Whether the proposal can be appended now. */
  letsIn(proposal: { readonly toBeSealed: boolean }): boolean {
    return proposal.toBeSealed === this.markerCounts
  }

  /**
   * Call this when entries are written to the log. The new entries replace all old entries at or above the
   * first new index, so the guard forgets any old markers in that range.
   */
  appended(entries: ReadonlyArray<Entry>): void {
    const first = entries[0]
    if (first === undefined) return
    this.truncated(first.index)
    for (const entry of entries) if (isMarker(entry)) this.markers.push(entry.index)
  }

  /**
   * Call this when this leader proposes a plaintext entry. If that entry is a cutover marker, the guard
   * rejects plaintext from now on, without waiting for the marker to reach the disk.
   */
  proposed(index: LogIndex, body: Uint8Array): void {
    if (Command.isEnableRaftEnvelope(body)) this.markers.push(index)
  }

  /** Call this when the log has dropped every entry at or above the index `from`. */
  truncated(from: LogIndex): void {
    while (this.markers.length > 0 && this.markers.at(-1)! >= from) this.markers.pop()
  }

  /**
   * Call this when all entries up to `index` have been applied. The guard forgets the markers among these
   * entries, because the argument `isCutOver` now says whether log encryption is on.
   */
  applied(index: LogIndex, { isCutOver }: { readonly isCutOver: boolean }): void {
    this.isCutOver = isCutOver
    while (this.markers.length > 0 && this.markers[0]! <= index) this.markers.shift()
  }
}

/**
 * Whether the entry is a cutover marker. Only a plaintext body can be a marker (SPEC §10). A sealed body is
 * never mistaken for a marker, because a sealed body starts with the envelope version, not with the marker's
 * opcode.
 */
function isMarker(entry: Entry): boolean {
  if (entry.kind !== "normal") return false
  const body = ProposalEnvelope.bodyOf(entry.data)
  return body !== undefined && Command.isEnableRaftEnvelope(body)
}
