/**
 * Makes one founder report an older release until its upgrade. That founder holds the level back, so the
 * leader's own raise begins in the middle of a run (SPEC §15).
 */
import * as Effect from "effect/Effect"
import * as Formats from "../../src/domain/encryption/capability/Formats.ts"
import { Capability } from "../../src/services/encryption/Capability.ts"
import { type Swap, swap } from "../support/SwappedLayers.ts"
import type { Program } from "./Program.ts"
import type { Sim } from "./Sim.ts"

export function swaps({ upgrade }: Program, sim: Sim, name: string): ReadonlyArray<Swap> {
  if (upgrade === undefined || name !== `n${upgrade.node}`) return []
  const older = Formats.ofLevel(upgrade.level).map(({ id, version }) => [id, version] as const)
  const formats = new Map([...Formats.own, ...older])
  return [
    swap(Capability, (capability) => ({
      ...capability,
      answer: (challenge) =>
        Effect.map(capability.answer(challenge), (answer) =>
          sim.currentTimeMillisUnsafe() < upgrade.atMillis ? { ...answer, formats } : answer
        )
    }))
  ]
}
