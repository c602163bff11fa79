/**
 * Checks that the newest snapshot and the sidecar agree about the cutover (SPEC §17).
 *
 * The cutover index alone decides which entries are sealed. If a node's snapshot and its current state had
 * different cutover indices, the node would misread some entries.
 * Proof: `CutoverDivergence.test.ts`, over all small positions.
 */
import { EnvelopeCutoverDivergence } from "../encryption/Errors.ts"
import type { LogIndex } from "../Ids.ts"

export interface CutoverStory {
  /** The last index in the snapshot, and the cutover index in its header (0 = not cut over). */
  readonly snapshot: { readonly index: LogIndex; readonly cutover: LogIndex }
  /** The sidecar's cutover index (0 = not cut over), and the applied index of that sidecar. */
  readonly sidecar: { readonly cutover: LogIndex; readonly applied: LogIndex }
}

export function problemOf({
  sidecar,
  snapshot
}: CutoverStory): EnvelopeCutoverDivergence | undefined {
  const { applied, cutover: own } = sidecar
  const { cutover: header, index } = snapshot
  const isDifferent = header !== 0 && own !== 0 && header !== own
  /** The snapshot includes the marker, but its header records no cutover. */
  const isMissingInHeader = own !== 0 && own <= index && header === 0
  /** The state has applied the snapshot's marker, but its sidecar records no cutover. */
  const isMissingInSidecar = header !== 0 && applied >= header && own === 0
  if (!isDifferent && !isMissingInHeader && !isMissingInSidecar) return undefined
  return new EnvelopeCutoverDivergence({
    snapshotIndex: index,
    snapshotCutover: header,
    sidecarCutover: own,
    appliedIndex: applied
  })
}
