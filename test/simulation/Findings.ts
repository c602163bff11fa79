/**
 * The results of a run: the first violation, which ends the run, and how often each fault and each state was
 * reached.
 */
/** Called at the moment a fault actually takes effect. */
export type Struck = () => void

export class Findings {
  violation: string | undefined = undefined
  readonly reached = new Map<string, number>()
  private readonly onViolation: () => void

  constructor(onViolation: () => void) {
    this.onViolation = onViolation
  }

  violated(invariant: string, text: string): void {
    if (this.violation !== undefined) return
    this.violation = `${invariant}: ${text}`
    this.onViolation()
  }

  /** Reports a violation unless `holds` is true. Returns `holds`. */
  expect(holds: boolean, invariant: string, text: () => string): boolean {
    if (!holds) this.violated(invariant, text())
    return holds
  }

  reach(what: string): void {
    this.reached.set(what, (this.reached.get(what) ?? 0) + 1)
  }
}
