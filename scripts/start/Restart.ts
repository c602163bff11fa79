/**
 * Decides whether to restart a node that has exited. The node is restarted after a pause, unless another
 * start would end the same way. Proof: `test/start/Plan.test.ts`.
 */

export interface NodeEnd {
  /** `null` if a signal ended it. */
  readonly code: number | null
  readonly signal: string | null
}

export type Decision =
  | { readonly _tag: "Again"; readonly afterMillis: number; readonly because: string }
  | { readonly _tag: "Leave"; readonly because: string }

/** Exit codes of `serve` (docs/reference/exit-codes.md). */
const refusedCode = 1
const haltedCode = 70

const pauseMillis = { min: 500, max: 10_000 }
/** A node that ran for this long counts as steady, which resets the back-off. */
export const steadyMillis = 30_000

/** `quickEnds` counts the consecutive exits before the node was steady, including this exit. */
export function decide(end: NodeEnd, quickEnds: number): Decision {
  if (end.code === refusedCode) return { _tag: "Leave", because: "refused to start" }
  if (end.code === haltedCode) return { _tag: "Leave", because: "halted" }
  const because =
    end.signal === null ? `ended with exit code ${end.code}` : `was ended by ${end.signal}`
  const afterMillis = Math.min(pauseMillis.min * 2 ** Math.max(0, quickEnds - 1), pauseMillis.max)
  return { _tag: "Again", afterMillis, because }
}
