/**
 * Derives from a seed which fault hits the leader at which step of the cutover.
 *
 * Any 27 consecutive seeds cover each pair of step and fault once. Nine seeds cover every step and every
 * fault. Proof: `test/nemesis/Plan.test.ts`.
 */
import { seededNumbers } from "../support/SeededNumbers.ts"
import { type Step, steps } from "./Failpoint.ts"

/**
 * `kill`: SIGKILL. `pause`: SIGSTOP until another node leads, then SIGCONT. `partition`: from that step on,
 * traffic between the leader and the other nodes is held or dropped.
 */
export const faults = ["kill", "pause", "partition"] as const
export type Fault = (typeof faults)[number]

export const cellCount = steps.length * faults.length

export interface CutoverPlan {
  readonly seed: number
  readonly nodeCount: 3 | 5
  readonly step: Step
  readonly fault: Fault
  /** How long the fault lasts after the other nodes accept writes again. */
  readonly millis: number
  /** Whether a partition drops traffic instead of holding it. */
  readonly isLost: boolean
}

export function make(seed: number, nodeCount?: 3 | 5): CutoverPlan {
  const numbers = seededNumbers(seed)
  const round = Math.floor(seed / steps.length)
  return {
    seed,
    nodeCount: nodeCount ?? (numbers.next() < 0.8 ? 3 : 5),
    step: steps[seed % steps.length]!,
    fault: faults[(seed + round) % faults.length]!,
    millis: numbers.below(1_000),
    isLost: numbers.next() < 0.5
  }
}

export const describe = ({ fault, nodeCount, seed, step }: CutoverPlan): string =>
  `seed ${seed}, ${nodeCount} nodes: ${fault} of the leader at ${step}`
