/** I1 of SPEC §19: a term has at most one leader. Checked after every turn of every node. */
import type { Findings } from "../Findings.ts"

export class OneLeaderPerTerm {
  private readonly leaders = new Map<number, string>()
  private readonly findings: Findings

  constructor(findings: Findings) {
    this.findings = findings
  }

  leads(name: string, term: number): void {
    const leader = this.leaders.get(term)
    if (leader === name) return
    if (leader === undefined) this.leaders.set(term, name)
    else this.findings.violated("I1", `${leader} and ${name} both lead term ${term}`)
  }

  of(term: number): string | undefined {
    return this.leaders.get(term)
  }

  /** Returns a function that lists the newest leader of now, and those that follow until it is called. */
  from(): () => ReadonlyArray<string> {
    const first = Math.max(0, ...this.leaders.keys())
    return () => [...this.leaders].flatMap(([term, name]) => (term >= first ? [name] : []))
  }

  get count(): number {
    return this.leaders.size
  }
}
