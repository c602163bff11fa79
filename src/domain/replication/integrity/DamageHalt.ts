/**
 * Words the halt of a node whose state is damaged (SPEC §26). An error's own advice is meant for a node that
 * cannot start, or for a running cluster. Proof: `test/domain/Explanation.test.ts`.
 */
import { damageAdvice, ifDamaged } from "../../base/bytes/Errors.ts"
import * as Explanation from "../../Explanation.ts"
import { rebuildAdvice, recoverAdvice } from "./Mark.ts"

const lastCopyAdvice = `this node has the last copy, and now serves only stale reads. ${recoverAdvice}`

/** A node that is not the last copy rebuilds its state, and need not be replaced. */
const withRebuild: ReadonlyMap<string, string> = new Map([
  [damageAdvice, rebuildAdvice],
  [ifDamaged(damageAdvice), ifDamaged(rebuildAdvice)]
])

/** Returns what the error has found, with the advice that fits the halted node. */
export function reasonOf(damage: Error, { isLastCopy }: { readonly isLastCopy: boolean }): string {
  const { advice, finding } = Explanation.of(damage)
  return Explanation.format({
    finding,
    advice: isLastCopy
      ? [lastCopyAdvice]
      : advice.map((clause) => withRebuild.get(clause) ?? clause)
  })
}
