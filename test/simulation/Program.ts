/**
 * The faults of a simulated run, as data. The program is drawn from the seed before the run, so that it can
 * be printed, and shrunk while it still fails.
 */

import type { KeyPurpose } from "../../src/domain/encryption/DataKey.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import type { RebuildPolicy } from "../../src/services/replication/RebuildPolicy.ts"
import { type SeededNumbers, seededNumbers } from "../support/SeededNumbers.ts"
import { type Step, steps } from "./CutoverSteps.ts"

/** A node number, or 0 for the node that leads when the fault strikes. */
type Target = number

/** Milliseconds until a supervisor restarts the node. If `undefined`, only another fault restarts it. */
type Back = number | undefined

export type Fault =
  /** `kept` is the share of unflushed state commits that survives. */
  | { readonly kind: "crash"; readonly node: Target; readonly kept: number; readonly back: Back }
  | { readonly kind: "crashOfAll"; readonly kept: number }
  /** The node loses power during its next log write. `isKept` says whether the write survives. */
  | {
      readonly kind: "tornWrite"
      readonly node: Target
      readonly isKept: boolean
      readonly back: Back
    }
  /** The leader loses power, and so do its successors, `count` leaders in all. */
  | {
      readonly kind: "leadersFall"
      readonly count: number
      readonly pauseMillis: number
      readonly back: Back
      /** Crash right after the next write, or at the next commit. Messages that were just sent are lost. */
      readonly at: "write" | "commit"
    }
  | { readonly kind: "restart"; readonly node: Target }
  | { readonly kind: "pause"; readonly node: Target; readonly millis: number }
  | { readonly kind: "loss"; readonly share: number; readonly millis: number }
  | { readonly kind: "delay"; readonly upTo: number; readonly millis: number }
  | { readonly kind: "reorder"; readonly millis: number }
  | { readonly kind: "duplication"; readonly share: number; readonly millis: number }
  | { readonly kind: "partition"; readonly node: Target; readonly millis: number }
  | { readonly kind: "oneWay"; readonly from: Target; readonly to: number; readonly millis: number }
  /** A transfer breaks after `pieces` more pieces. Stays armed after the faults end, when most are sent. */
  | { readonly kind: "snapshotBreaks"; readonly pieces: number }
  | { readonly kind: "lostAnswers"; readonly millis: number }
  | { readonly kind: "logWriteError"; readonly node: Target }
  | { readonly kind: "stateWriteError"; readonly node: Target }
  | { readonly kind: "flippedBit"; readonly node: Target; readonly at: number }
  | { readonly kind: "drift"; readonly node: Target; readonly rate: number }
  | { readonly kind: "slowDisk"; readonly node: Target; readonly writeMillis: number }
  /** For `millis`, free space is at the limit for user writes, or at the limit for administration. */
  | {
      readonly kind: "fullDisk"
      readonly node: Target
      readonly millis: number
      readonly isForAdmin: boolean
    }
  /** The node restarts with the wrong KEK, and after `millis` with the right KEK. */
  | { readonly kind: "wrongKek"; readonly node: Target; readonly millis: number }
  /** Like `wrongKek`, but with no KEK at all. */
  | { readonly kind: "missingKek"; readonly node: Target; readonly millis: number }
  /** The node restarts with its epochs from `back` changes ago, and after `millis` with the newest. */
  | {
      readonly kind: "oldEpochs"
      readonly node: Target
      readonly millis: number
      readonly back: number
    }
  | { readonly kind: "transfer"; readonly to: number }
  /** A spare joins. It has the wrong KEK for the first `wrongKekMillis`. */
  | { readonly kind: "memberJoins"; readonly wrongKekMillis: number }
  | { readonly kind: "memberLeaves"; readonly node: Target }
  /** Nodes that have joined replace as many voters in a single change, using a joint configuration. */
  | { readonly kind: "membersReplaced"; readonly node: Target; readonly count: number }
  /** Only the outgoing members learn that the next joint configuration has ended. */
  | { readonly kind: "endUnheard"; readonly millis: number }
  /**
   * While member `away` is off, another member is removed, and the two meet when `away` returns. The removed
   * member either joined in the meantime (`isNewcomer`) or was already known to `away`.
   */
  | { readonly kind: "removedUnseen"; readonly away: number; readonly isNewcomer: boolean }
  /** Rotates the DEK with this purpose. */
  | { readonly kind: "rotation"; readonly purpose: KeyPurpose }
  /** A second operator also cuts over, and gives up after `patienceMillis`. */
  | { readonly kind: "anotherOperator"; readonly patienceMillis: number }

export type FaultKind = Fault["kind"]
export type FaultOfNode = Extract<Fault, { readonly node: Target }>

export interface TimedFault {
  readonly atMillis: number
  /** If set, the fault waits from `atMillis` until some node enters this cutover step. */
  readonly step?: Step | undefined
  readonly fault: Fault
}

/** The timing of a run. Some bugs need a fast pace and others a slow pace, so each seed draws its own. */
export interface Pace {
  /** Faults start within this time. */
  readonly horizonMillis: number
  /** A fibre is preempted after one in this many operations, on average. */
  readonly preemptedOnceIn: number
  /** The size limit of one append message, which always carries at least one entry. */
  readonly messageBytesMax: number
  /** Without pre-vote, a term has two candidates more often. */
  readonly preVote: boolean
  /** How long each node's disk takes for a write, in milliseconds. */
  readonly writeMillis: ReadonlyArray<number>
  /** The earliest time at which the operator starts. */
  readonly operatorMillis: number
}

export interface Program {
  readonly seed: number
  /** Selects the choices that are drawn during the run, such as the order of fibres. Defaults to 0. */
  readonly schedule?: number
  readonly founders: number
  readonly spares: number
  /** In `safety` mode all nodes recover at the end. In `liveness` mode only a quorum does. */
  readonly mode: "safety" | "liveness"
  readonly pace: Pace
  readonly faults: ReadonlyArray<TimedFault>
  /** Whether all disks are copied, and the copies run as clusters too. */
  readonly isCopied: boolean
  /** If set, the nodes rebuild a damaged state. */
  readonly rebuild?: Partial<RebuildPolicy>
  /** Whether all nodes lose power at the moment when a new KEK is first installed. */
  readonly losesPowerAtNewKek?: boolean
  /** If set, the cluster is founded at an older level. A founder holds it there until its upgrade. */
  readonly upgrade?:
    | { readonly level: number; readonly node: number; readonly atMillis: number }
    | undefined
  /** Present in a run with operators. Its nodes have the shipped time limits, and change their node keys. */
  readonly founding?: { readonly isSealed: boolean }
}

const faultsMax = 24

type Draw = (numbers: SeededNumbers, nodes: number) => Fault

const oneOf = <A>(numbers: SeededNumbers, values: ReadonlyArray<A>): A =>
  values[numbers.below(values.length)]!
const target = (numbers: SeededNumbers, nodes: number): Target =>
  numbers.below(3) === 0 ? 0 : 1 + numbers.below(nodes)
const millis = (numbers: SeededNumbers) => 50 + numbers.below(oneOf(numbers, [100, 600]))
const share = (numbers: SeededNumbers) => numbers.below(3) / 2
const back = (numbers: SeededNumbers): Back =>
  oneOf(numbers, [undefined, numbers.below(20), numbers.below(400)])

/** The kinds of faults, each with its weight. */
const draws: ReadonlyArray<readonly [count: number, draw: Draw]> = [
  [4, (n, nodes) => ({ kind: "crash", node: target(n, nodes), kept: share(n), back: back(n) })],
  [1, (n) => ({ kind: "crashOfAll", kept: share(n) })],
  [
    3,
    (n, nodes) => ({
      kind: "tornWrite",
      node: target(n, nodes),
      isKept: n.below(2) === 0,
      back: back(n)
    })
  ],
  [
    1,
    (n) => ({
      kind: "leadersFall",
      count: 2 + n.below(4),
      pauseMillis: n.below(60),
      back: n.below(400),
      at: oneOf(n, ["write", "commit"])
    })
  ],
  [4, (n, nodes) => ({ kind: "restart", node: 1 + n.below(nodes) })],
  [3, (n, nodes) => ({ kind: "pause", node: target(n, nodes), millis: millis(n) })],
  [1, (n) => ({ kind: "loss", share: (1 + n.below(30)) / 100, millis: millis(n) })],
  [1, (n) => ({ kind: "delay", upTo: 20 + n.below(200), millis: millis(n) })],
  [1, (n) => ({ kind: "reorder", millis: millis(n) })],
  [1, (n) => ({ kind: "duplication", share: (1 + n.below(50)) / 100, millis: millis(n) })],
  [4, (n, nodes) => ({ kind: "partition", node: target(n, nodes), millis: millis(n) })],
  [
    2,
    (n, nodes) => ({
      kind: "oneWay",
      from: target(n, nodes),
      to: 1 + n.below(nodes),
      millis: millis(n)
    })
  ],
  [1, (n) => ({ kind: "snapshotBreaks", pieces: n.below(2) })],
  [2, (n) => ({ kind: "lostAnswers", millis: millis(n) })],
  [1, (n, nodes) => ({ kind: "logWriteError", node: target(n, nodes) })],
  [1, (n, nodes) => ({ kind: "stateWriteError", node: target(n, nodes) })],
  [1, (n, nodes) => ({ kind: "flippedBit", node: target(n, nodes), at: n.next() })],
  [1, (n, nodes) => ({ kind: "drift", node: target(n, nodes), rate: 0.7 + n.next() * 0.7 })],
  [2, (n, nodes) => ({ kind: "slowDisk", node: target(n, nodes), writeMillis: n.below(60) })],
  [2, (n, nodes) => ({ kind: "transfer", to: 1 + n.below(nodes) })],
  [
    1,
    (n, nodes) => ({
      kind: "fullDisk",
      node: target(n, nodes),
      millis: 50 + millis(n),
      isForAdmin: n.below(2) === 0
    })
  ],
  [1, (n, nodes) => ({ kind: "wrongKek", node: target(n, nodes), millis: millis(n) })],
  [1, (n, nodes) => ({ kind: "missingKek", node: target(n, nodes), millis: millis(n) })],
  [
    1,
    (n, nodes) => ({
      kind: "oldEpochs",
      node: target(n, nodes),
      millis: 200 + millis(n),
      back: 1 + n.below(3)
    })
  ],
  [2, (n) => ({ kind: "memberJoins", wrongKekMillis: n.below(3) === 0 ? millis(n) : 0 })],
  [1, (n, nodes) => ({ kind: "memberLeaves", node: target(n, nodes) })],
  [1, (n, nodes) => ({ kind: "membersReplaced", node: target(n, nodes), count: 1 + n.below(2) })],
  [2, (n) => ({ kind: "rotation", purpose: n.below(3) === 0 ? "storage" : "raft" })],
  [2, (n) => ({ kind: "anotherOperator", patienceMillis: n.below(oneOf(n, [10, 60, 1_000])) })]
]

const kindOf = (draw: Draw): FaultKind => draw(seededNumbers(1), 3).kind

export const kinds: ReadonlyArray<FaultKind> = draws.map(([, draw]) => kindOf(draw))

/** Half of the runs draw from all kinds. The rest draw from a subset, so rare kinds coincide more often. */
function urnOf(numbers: SeededNumbers): ReadonlyArray<Draw> {
  const usesAllKinds = numbers.below(2) === 0
  const some = draws.filter(([, draw]) => kindOf(draw) === "restart" || numbers.below(3) === 0)
  return (usesAllKinds ? draws : some).flatMap(([count, draw]) =>
    Array.from({ length: count }, () => draw)
  )
}

const paceOf = (numbers: SeededNumbers, mode: Program["mode"], nodes: number): Pace => {
  const slowest = oneOf(numbers, [1, 6, 30])
  return {
    horizonMillis: oneOf(numbers, [900, 1_500, 2_500]),
    preemptedOnceIn: oneOf(numbers, [20, 100, 1_000]),
    messageBytesMax: oneOf(numbers, [1, 200, 1 << 20]),
    preVote: mode === "liveness" || numbers.below(4) > 0,
    writeMillis: Array.from({ length: nodes }, () => numbers.below(slowest)),
    operatorMillis: oneOf(numbers, [0, 100, 400, 800])
  }
}

const longCrash = (numbers: SeededNumbers, founders: number): Fault => ({
  kind: "crash",
  node: 1 + numbers.below(founders),
  kept: 1,
  back: 1_000 + numbers.below(500)
})

/**
 * A minority larger than the leader alone needs a fourth voter. If membership can change, `onMinority` is
 * therefore targeted as often as all other steps together.
 */
const aimsOf = (canChange: boolean): ReadonlyArray<Step> => {
  const others = steps.filter((step) => step !== "onMinority")
  return canChange ? [...others, ...others.map(() => "onMinority" as const)] : steps
}
const membershipKinds: ReadonlyArray<FaultKind> = ["memberJoins", "memberLeaves", "membersReplaced"]

/**
 * Draws faults that wait for cutover steps. The first two follow from the seed number, so that consecutive
 * seeds aim each kind at each step in turn. Four runs in five have additional faults.
 */
function aimedOf(
  numbers: SeededNumbers,
  { founders, seed, spares }: Pick<Program, "founders" | "seed" | "spares">
): ReadonlyArray<TimedFault> {
  const canChange = spares > 0
  const possible = draws.filter(([, draw]) => canChange || !membershipKinds.includes(kindOf(draw)))
  const aims = aimsOf(canChange)
  const aimedAt = (number: number): TimedFault => {
    const [, draw] = possible[Math.floor(number / steps.length) % possible.length]!
    return { atMillis: 0, step: steps[number % steps.length], fault: draw(numbers, founders) }
  }
  const first = [aimedAt(seed), aimedAt(7 * seed + 5)]
  const others = Array.from({ length: numbers.below(5) }, () => {
    const [, another] = oneOf(numbers, possible)
    // Mostly at the first attempt, else at a later one.
    const atMillis = numbers.below(4) === 0 ? numbers.below(400) : 0
    return { atMillis, step: oneOf(numbers, aims), fault: another(numbers, founders) }
  })
  const aimed = [...first, ...others]
  // Only a node that was down for a long time needs a snapshot.
  const longCrashes = aimed.flatMap(({ atMillis, fault, step }) =>
    fault.kind === "snapshotBreaks" ? [{ atMillis, step, fault: longCrash(numbers, founders) }] : []
  )
  const fourth: ReadonlyArray<TimedFault> =
    canChange && aimed.some(({ step }) => step === "onMinority")
      ? [{ atMillis: 0, fault: { kind: "memberJoins", wrongKekMillis: 0 } }]
      : []
  return [...aimed, ...longCrashes, ...fourth]
}

/** One run in three begins at an older level, mostly the first. The draws use a separate random stream. */
function upgradeOf({
  founders,
  pace,
  seed
}: Pick<Program, "founders" | "pace" | "seed">): Program["upgrade"] {
  const numbers = seededNumbers(seed ^ 0x1e7e1)
  if (numbers.below(3) > 0) return undefined
  const older = Level.between(Level.first, Level.newest - 1)
  return {
    level: numbers.below(3) === 0 ? oneOf(numbers, older) : Level.first,
    node: 1 + numbers.below(founders),
    atMillis: numbers.below(pace.horizonMillis)
  }
}

/**
 * Adds a `removedUnseen` fault to two in three `safety` runs. It uses a separate random stream, so the seed's
 * other draws do not depend on it.
 */
function removedUnseenOf({
  founders,
  mode,
  pace,
  seed
}: Pick<Program, "founders" | "mode" | "pace" | "seed">): ReadonlyArray<TimedFault> {
  const numbers = seededNumbers(seed ^ 0x4e3e)
  if (mode === "liveness" || numbers.below(3) === 0) return []
  const longCrashes = 1 + numbers.below(founders)
  const isNewcomer = numbers.below(4) > 0
  const fault = { kind: "removedUnseen", away: longCrashes, isNewcomer } as const
  return [{ atMillis: numbers.below(pace.horizonMillis), fault }]
}

export function drawn(seed: number, founders: number): Program {
  // A separate stream from the one that the run itself uses.
  const numbers = seededNumbers(seed ^ 0x5eed)
  // Membership is fixed in `liveness` mode, because the quorum must be known in advance.
  const mode = numbers.below(2) === 0 ? "safety" : "liveness"
  const spares = mode === "liveness" || numbers.below(3) === 0 ? 0 : 2
  const nodes = founders + spares
  const pace = paceOf(numbers, mode, nodes)
  const urn = urnOf(numbers)
  const count = 4 + numbers.below(faultsMax - 3)
  const faults: ReadonlyArray<TimedFault> = Array.from({ length: count }, () => ({
    atMillis: numbers.below(pace.horizonMillis),
    fault: urn[numbers.below(urn.length)]!(numbers, nodes)
  }))
  const aimed = aimedOf(numbers, { founders, seed, spares })
  const removed = removedUnseenOf({ founders, mode, pace, seed })
  return {
    seed,
    founders,
    spares,
    mode,
    pace,
    faults: [...faults, ...aimed, ...removed].toSorted((a, b) => a.atMillis - b.atMillis),
    upgrade: upgradeOf({ founders, pace, seed }),
    isCopied: seed % 4 === 0 || seed % 8 === 2
  }
}

/** Formats a fault as one line. */
export const text = ({ atMillis, fault, step }: TimedFault): string => {
  const { kind, ...rest } = fault
  const fields = Object.entries(rest).map(([name, value]) => `${name} ${roundedText(value)}`)
  const when = step === undefined ? "" : `, at the next ${step}`
  return `${String(atMillis).padStart(5)} ms${when}  ${[kind, ...fields].join(", ")}`
}

const roundedText = (value: unknown): string =>
  typeof value === "number" ? String(Math.round(value * 100) / 100) : String(value)
