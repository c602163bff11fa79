/**
 * The faults of an episode, generated from its seed before anything starts.
 *
 * A plan fixes each fault's kind, start and duration. The target also depends on which node leads at that
 * time, which the seed cannot control. Proof: `test/nemesis/Plan.test.ts`.
 */
import { seededNumbers } from "../support/SeededNumbers.ts"

/**
 * - `away`: a node stays killed until the entries that it lacks have been compacted.
 * - `join`: a new node becomes a learner, then a voter, and is usually removed again.
 * - `replace`: a member is removed permanently, and a new node joins.
 * - `clients`: the links between clients and nodes fail.
 */
export const kinds = [
  ...["kill", "stop", "partition", "one way", "join", "replace", "away"],
  ...["transfer", "slow", "delay", "kill all", "encrypt", "clients"]
] as const satisfies ReadonlyArray<string> as ReadonlyArray<Kind>

export type Kind =
  | "kill"
  | "stop"
  | "partition"
  | "one way"
  | "join"
  | "replace"
  | "away"
  | "transfer"
  | "slow"
  | "delay"
  | "kill all"
  | "encrypt"
  | "clients"

export interface Fault {
  readonly kind: Kind
  /** The delay after the previous fault of the lane ends, or after the lane starts. */
  readonly pauseMillis: number
  readonly millis: number
  /** Targets the current leader. Otherwise `draw` selects the target. */
  readonly isOfLeader: boolean
  /** A random number in [0, 1) that selects the node, the speed, and whether traffic is dropped or held. */
  readonly draw: number
  /** Whether a `clients` fault affects the links to all nodes or to one node. */
  readonly isOfAll: boolean
}

export interface Plan {
  readonly seed: number
  readonly nodeCount: 3 | 5
  /** Each lane is a sequence of faults. The two lanes run concurrently. */
  readonly lanes: ReadonlyArray<ReadonlyArray<Fault>>
}

const faultsPerLane = 3
/** Encryption cannot be turned off again, so a plan has at most one `encrypt`. */
const repeatable = kinds.filter((kind) => kind !== "encrypt")

/** If `nodeCount` is omitted, the seed chooses 3 or 5. */
export function make(seed: number, nodeCount?: 3 | 5): Plan {
  const numbers = seededNumbers(seed)
  const fault = (kind: Kind): Fault => ({
    kind,
    pauseMillis: 100 + numbers.below(400),
    // Around the election time-out of 1 s, or longer. A shorter fault would hardly be noticed.
    millis: 700 + numbers.below(1_300),
    isOfLeader: numbers.next() < 0.5,
    draw: numbers.next(),
    isOfAll: numbers.next() < 0.5
  })
  const randomFault = () => fault(repeatable[numbers.below(repeatable.length)]!)
  const size = numbers.next() < 0.6 ? 3 : 5
  // Consecutive seeds start with each kind of fault in turn.
  const first = fault(kinds[seed % kinds.length]!)
  const rest = Array.from({ length: faultsPerLane - 1 }, randomFault)
  const other = Array.from({ length: faultsPerLane }, randomFault)
  const encryptsLater = first.kind !== "encrypt" && numbers.next() < 0.4
  return {
    seed,
    nodeCount: nodeCount ?? size,
    lanes: [
      [first, ...rest],
      encryptsLater ? other.with(numbers.below(faultsPerLane), fault("encrypt")) : other
    ]
  }
}

export const describe = ({ lanes, nodeCount, seed }: Plan): string =>
  `seed ${seed}, ${nodeCount} nodes: ${lanes.map((lane) => lane.map(({ isOfLeader, kind }) => (isOfLeader ? `${kind}*` : kind)).join(", ")).join(" | ")}`
