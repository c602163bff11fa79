/**
 * Checks that the newest snapshot and the encryption state (the sidecar) have the same cutover index
 * (SPEC §17). Log entries after that index are encrypted.
 *
 * The cutover index alone decides which entries are sealed. If a node's snapshot and its current state had
 * different cutover indices, the node would misread some entries.
 * Proof: `CutoverDivergence.test.ts`, which tries all combinations of small indexes.
 */
import { EnvelopeCutoverDivergence } from "../../encryption/Errors.ts"
import type { LogIndex } from "../../Ids.ts"

export interface CutoverStory {
  /** The snapshot's last log index, and the cutover index from the snapshot's header (0 = not cut over). */
  readonly snapshot: { readonly index: LogIndex; readonly cutover: LogIndex }
  /** The cutover index in the encryption state (0 = not cut over), and that state's applied index. */
  readonly sidecar: { readonly cutover: LogIndex; readonly applied: LogIndex }
}

export function problemOf({
  sidecar,
  snapshot
}: CutoverStory): EnvelopeCutoverDivergence | undefined {
  const { applied, cutover: own } = sidecar
  const { cutover: header, index } = snapshot
  const isDifferent = header !== 0 && own !== 0 && header !== own
  /** The snapshot includes the cutover entry, yet its header shows no cutover. */
  const isMissingInHeader = own !== 0 && own <= index && header === 0
  /** The node has applied the entry at the header's cutover index, yet its sidecar shows no cutover. */
  const isMissingInSidecar = header !== 0 && applied >= header && own === 0
  if (!isDifferent && !isMissingInHeader && !isMissingInSidecar) return undefined
  return new EnvelopeCutoverDivergence({
    snapshotIndex: index,
    snapshotCutover: header,
    sidecarCutover: own,
    appliedIndex: applied
  })
}
