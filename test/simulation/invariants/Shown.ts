/** Test helper for the simulator's checkers: runs correct behaviour first, then a violation. */
import { expect } from "vitest"
import { Findings } from "../Findings.ts"

export const none = () => new Findings(() => {})

/** `right` must report no violation, and `wrong` must report one. */
interface Scenario {
  readonly findings: Findings
  readonly right: () => void
  readonly wrong: () => void
}

export function shows(invariant: string, { findings, right, wrong }: Scenario): void {
  right()
  expect(findings.violation).toBeUndefined()
  wrong()
  expect(findings.violation?.split(":")[0]).toBe(invariant)
}
