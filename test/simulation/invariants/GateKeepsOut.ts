/**
 * SPEC §14: the capability gate must not pass a node that cannot take part in encryption. A node counts as
 * unable if the simulator knows that it was unable from before the check until its answer.
 */
import * as Effect from "effect/Effect"
import { CapabilityGate } from "../../../src/services/encryption/CapabilityGate.ts"
import { type Swap, swap } from "../../support/SwappedLayers.ts"
import type { Findings } from "../Findings.ts"

/** Why each unable node cannot take part, by name. The reason's text changes with every restart. */
export type Unable = ReadonlyMap<string, string>

interface Parts {
  readonly findings: Findings
  readonly unable: () => Unable
  /** Returns the voters and learners according to this node. */
  readonly membersOf: (name: string) => ReadonlyArray<string>
}

export class GateKeepsOut {
  private readonly parts: Parts

  constructor(parts: Parts) {
    this.parts = parts
  }

  swaps(name: string): ReadonlyArray<Swap> {
    return [
      swap(CapabilityGate, (gate) => ({
        ...gate,
        check: this.observe(gate.check, () => this.parts.membersOf(name)),
        checkNode: (node) => this.observe(gate.checkNode(node), () => [node.nodeName])
      }))
    ]
  }

  private observe<E>(check: Effect.Effect<void, E>, checkedNames: () => ReadonlyArray<string>) {
    return Effect.suspend(() => {
      const before = this.parts.unable()
      return Effect.map(check, () => this.checkPassed(before, checkedNames()))
    })
  }

  private checkPassed(before: Unable, names: ReadonlyArray<string>): void {
    const { findings, unable } = this.parts
    const now = unable()
    for (const name of names) {
      const reason = now.get(name)
      if (reason === undefined || before.get(name) !== reason) continue
      findings.violated("gate", `${name} was let through: ${reason}`)
    }
  }
}
