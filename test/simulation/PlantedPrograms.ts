/**
 * Narrows a seed's program to what a planted bug needs: only some kinds of faults, with some of them aimed at
 * the critical moment. A correct cluster passes every narrowed program.
 *
 * Proof: `PlantedBugs.test.ts`, which also runs each program without its bug.
 */
import { type SeededNumbers, seededNumbers } from "../support/SeededNumbers.ts"
import type { Step } from "./CutoverSteps.ts"
import type { Fault, FaultKind, Pace, Program, TimedFault } from "./Program.ts"

interface Narrowing {
  /** The kinds of drawn faults to keep. All others are dropped. */
  readonly keeps: ReadonlyArray<FaultKind>
  readonly adds: (numbers: SeededNumbers) => ReadonlyArray<TimedFault>
  readonly pace?: (numbers: SeededNumbers) => Partial<Pace>
}

const narrow =
  ({ adds, keeps, pace }: Narrowing) =>
  (drawn: Program): Program => {
    const numbers = seededNumbers(drawn.seed ^ 0xbad)
    const kept = drawn.faults.filter(({ fault }) => keeps.includes(fault.kind))
    return {
      ...drawn,
      pace: { ...drawn.pace, ...pace?.(numbers) },
      faults: [...kept, ...adds(numbers)].toSorted((a, b) => a.atMillis - b.atMillis)
    }
  }

/** Schedules one fault at a random time in each interval of `millis`. */
const every = (
  millis: number,
  untilMillis: number,
  numbers: SeededNumbers,
  fault: () => Fault,
  step?: Step
): ReadonlyArray<TimedFault> =>
  Array.from({ length: Math.floor(untilMillis / millis) }, (_, at) => ({
    atMillis: at * millis + numbers.below(millis),
    step,
    fault: fault()
  }))

const writeMillis = (numbers: SeededNumbers, most: number) =>
  Array.from({ length: 7 }, () => numbers.below(most))

/** A rotation of the Raft key is in flight while a cutover prepares its marker. */
export const rotationRacesMarker = narrow({
  keeps: ["slowDisk", "delay"],
  pace: (numbers) => ({
    horizonMillis: 1_500,
    preemptedOnceIn: 20,
    operatorMillis: 0,
    writeMillis: writeMillis(numbers, 30)
  }),
  adds: (numbers) =>
    (["gate", "registration"] as const).flatMap((step) =>
      every(200, 1_400, numbers, () => ({ kind: "rotation", purpose: "raft" }), step)
    )
})

/** Like {@link rotationRacesMarker}, but the run is so short that it can end between two cutovers. */
export function rotationRacesLastMarker(drawn: Program): Program {
  const { faults, pace, ...program } = rotationRacesMarker(drawn)
  return {
    ...program,
    pace: { ...pace, horizonMillis: 600 },
    faults: faults
      .filter(({ fault }) => fault.kind === "rotation")
      .map((timed) => ({ ...timed, atMillis: 0 }))
  }
}

/**
 * Rotates the storage key, which the marker does not name, while disks are slow. The rotation is decided
 * before the marker and written after it.
 */
export const administrationRacesMarker = narrow({
  keeps: ["slowDisk", "delay"],
  pace: (numbers) => ({
    horizonMillis: 1_500,
    operatorMillis: 0,
    writeMillis: Array.from({ length: 7 }, () => 10 + numbers.below(30))
  }),
  adds: (numbers) =>
    (["registration", "draining", "appending"] as const).flatMap((step) =>
      every(60, 1_400, numbers, () => ({ kind: "rotation", purpose: "storage" }), step)
    )
})

/**
 * Two nodes restart in the same term and cannot reach each other. Both ask the third node for its vote, and
 * that node loses power between the two requests. Its log is behind, and the first winner falls before it can
 * change that, so only the stored vote stops the second candidate.
 */
export const voterFalls = narrow({
  keeps: [],
  pace: () => ({ horizonMillis: 2_500, preVote: false, writeMillis: Array(7).fill(0) }),
  adds: (numbers) =>
    [500, 1_300, 2_100].flatMap((atMillis) => {
      const crash = (node: number, back = 0): Fault => ({ kind: "crash", node, kept: 1, back })
      const split: ReadonlyArray<Fault> = [
        { kind: "oneWay", from: 1, to: 2, millis: 300 },
        { kind: "oneWay", from: 2, to: 1, millis: 300 },
        crash(1),
        crash(2),
        { kind: "leadersFall", count: 1, pauseMillis: 0, at: "write", back: 200 }
      ]
      return [
        { atMillis: atMillis - 250, fault: crash(3, 260) },
        ...split.map((fault) => ({ atMillis, fault })),
        ...every(20, 200, numbers, () => crash(3)).map((timed) => ({
          ...timed,
          atMillis: atMillis + 80 + timed.atMillis
        }))
      ]
    })
})

/** The leader that appends a marker is partitioned away with it, and leads again later. */
export const markerIsTruncated = narrow({
  keeps: [],
  pace: () => ({ horizonMillis: 2_500, operatorMillis: 0 }),
  adds: (numbers) => [
    ...every(
      300,
      2_400,
      numbers,
      () => ({ kind: "partition", node: 0, millis: 150 + numbers.below(200) }),
      "appending"
    ),
    ...every(150, 2_500, numbers, () => ({ kind: "transfer", to: 1 + numbers.below(3) }))
  ]
})

/** All nodes crash once a majority has the marker. Slow disks delay the no-op that commits it. */
export const markerIsInherited = narrow({
  keeps: [],
  pace: () => ({ horizonMillis: 2_500, operatorMillis: 0, writeMillis: Array(7).fill(15) }),
  adds: () => [{ atMillis: 0, step: "onMajority", fault: { kind: "crashOfAll", kept: 0 } }]
})

/**
 * Two successive leaders each crash with a different entry at the same index, on their own disk only. The
 * first then leads again, replicates its old entry to a majority and considers it committed. It crashes
 * before any node has an entry of its new term (thesis §3.6.2, figure 3.7).
 */
export const leadersFallWithTails = narrow({
  keeps: [],
  pace: (numbers) => ({
    horizonMillis: 2_500,
    preVote: false,
    messageBytesMax: 1,
    writeMillis: writeMillis(numbers, 4)
  }),
  adds: (numbers) =>
    [100, 1_400].flatMap((atMillis) => {
      const fall = { kind: "leadersFall", count: 1, pauseMillis: numbers.below(10) } as const
      return [
        { atMillis, fault: { ...fall, at: "write" as const, back: 150 + numbers.below(100) } },
        {
          atMillis: atMillis + 60,
          fault: { ...fall, at: "write" as const, back: 450 + numbers.below(200) }
        },
        {
          atMillis: atMillis + 250 + numbers.below(150),
          fault: { ...fall, at: "commit" as const, back: 800 }
        }
      ]
    })
})

/**
 * Leaders are partitioned away with uncommitted entries, and their successors commit others at those indexes.
 * An old leader returns as a candidate, and its log still reaches beyond the commit index of a voter.
 */
export const tailCampaigns = narrow({
  keeps: [],
  pace: () => ({ horizonMillis: 1_500, preVote: true, writeMillis: Array(7).fill(10) }),
  adds: (numbers) =>
    every(100, 1_500, numbers, () => ({
      kind: "partition",
      node: 0,
      millis: 150 + numbers.below(100)
    }))
})

/** Leaders are partitioned away soon after their election, with proposals pending. */
export const leadersAreCutOff = narrow({
  keeps: [],
  pace: () => ({ horizonMillis: 1_500, writeMillis: Array(7).fill(0) }),
  adds: (numbers) =>
    every(200, 1_500, numbers, () => ({
      kind: "partition",
      node: 0,
      millis: 200 + numbers.below(200)
    }))
})

/** Leadership moves back and forth between two nodes while the operator cuts over. */
export const leadershipGoesRound = narrow({
  keeps: [],
  pace: (numbers) => ({
    horizonMillis: 1_500,
    operatorMillis: 0,
    writeMillis: writeMillis(numbers, 6)
  }),
  adds: (numbers) =>
    every(60, 1_500, numbers, () => ({ kind: "transfer", to: 1 + numbers.below(2) }))
})

/** A state commit fails, and the node loses power some time later. */
export const stateCommitsFail = narrow({
  keeps: [],
  pace: () => ({ horizonMillis: 1_500 }),
  adds: (numbers) =>
    [100, 700].flatMap((atMillis) => {
      const node = 1 + numbers.below(3)
      const crash = { kind: "crash", node, kept: 1, back: numbers.below(100) } as const
      return [
        { atMillis, fault: { kind: "stateWriteError", node } },
        { atMillis: atMillis + 100 + numbers.below(300), fault: crash }
      ]
    })
})

/** One of a node's newest entries is damaged. The node then restarts and reads the entries it must apply. */
export const newestAreDamaged = narrow({
  keeps: [],
  pace: () => ({ horizonMillis: 2_500 }),
  adds: (numbers) =>
    [100, 900, 1_700].flatMap((atMillis) => {
      const node = 1 + numbers.below(3)
      const at = 0.9 + numbers.next() / 10
      const crash = { kind: "crash", node, kept: 1, back: numbers.below(100) } as const
      return [
        { atMillis, fault: { kind: "flippedBit", node, at } },
        { atMillis: atMillis + numbers.below(20), fault: crash }
      ]
    })
})

export const clusterIsCopied = (drawn: Program): Program => ({ ...drawn, isCopied: true })

/** Voters are replaced continually while nodes are partitioned away. */
const replaceVoters = narrow({
  keeps: [],
  pace: (numbers) => ({ horizonMillis: 2_500, writeMillis: writeMillis(numbers, 20) }),
  adds: (numbers) => [
    { atMillis: 50, fault: { kind: "memberJoins", wrongKekMillis: 0 } },
    { atMillis: 150, fault: { kind: "memberJoins", wrongKekMillis: 0 } },
    ...every(200, 2_500, numbers, () => ({ kind: "membersReplaced", node: 0, count: 2 })),
    ...every(200, 2_500, numbers, () => ({
      kind: "partition",
      node: numbers.below(4),
      millis: 50 + numbers.below(250)
    }))
  ]
})

export const votersAreReplaced = (drawn: Program): Program =>
  replaceVoters({ ...drawn, spares: 2, mode: "safety" })

/** One change replaces two voters. Only the outgoing voters see it end, so the others must learn it later. */
const replaceVotersUnheard = narrow({
  keeps: [],
  pace: () => ({ horizonMillis: 3_500, writeMillis: Array(7).fill(0) }),
  adds: (numbers) =>
    [50, 1_000, 1_600, 2_200, 2_800].flatMap((atMillis) => [
      { atMillis, fault: { kind: "endUnheard", millis: 100 + numbers.below(300) } },
      { atMillis, fault: { kind: "membersReplaced", node: 0, count: 2 } }
    ])
})

export const votersAreReplacedUnheard = (drawn: Program): Program =>
  replaceVotersUnheard({ ...drawn, spares: 2, mode: "safety" })

/** A joining node has the wrong KEK while it is a learner. */
const joinWithWrongKek = narrow({
  keeps: ["slowDisk", "delay"],
  pace: () => ({ horizonMillis: 1_500 }),
  adds: (numbers) => [
    {
      atMillis: numbers.below(500),
      fault: { kind: "memberJoins", wrongKekMillis: 500 + numbers.below(1_000) }
    }
  ]
})

export const learnerHasWrongKek = (drawn: Program): Program =>
  joinWithWrongKek({ ...drawn, spares: 1 })

/** Proposals are still waiting for the disk when the barrier closes. */
export const slowDisks = narrow({
  keeps: [],
  pace: (numbers) => ({
    horizonMillis: 900,
    preemptedOnceIn: 20,
    operatorMillis: 0,
    writeMillis: writeMillis(numbers, 40)
  }),
  adds: () => []
})

/** No faults, so that procedures which need every member reach their end. */
export const calm = (drawn: Program): Program => ({
  ...drawn,
  mode: "safety",
  faults: [],
  isCopied: false,
  pace: { ...drawn.pace, horizonMillis: 2_500, operatorMillis: 0 }
})

/** A lock changes hands many times, because the run is long and has no faults. */
export const manyLockTurns = narrow({
  keeps: [],
  pace: (numbers) => ({ horizonMillis: 8_000, writeMillis: writeMillis(numbers, 6) }),
  adds: () => []
})
