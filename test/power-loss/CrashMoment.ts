/** Chooses the moment of a power loss within a recording, with a bias towards the risky moments. */
import type { SeededNumbers } from "../support/SeededNumbers.ts"
import { type DiskHistory, filesIn } from "./DiskHistory.ts"
import * as Mark from "./Mark.ts"

export const kinds = [
  "anywhere",
  /** Before anything was acknowledged. */
  "creation",
  /** Between the first write to a file and its first sync. */
  "newFile",
  /** While a node opens a directory left by an earlier process. */
  "reopening",
  "inSync",
  "afterSync",
  /** Just after an acknowledgement. */
  "acknowledgement",
  /** Around the write that seals a file in place. Only half of the runs have it. */
  "sealing",
  /** While clients add names to a sealed file, and remove names from it. */
  "sealedWrites",
  /** While a file reseals its nodes after a rotation. */
  "sweep",
  /** From the staging of a new state file until the switch to it. */
  "scrub"
] as const

export type Kind = (typeof kinds)[number]

export interface CrashMoment {
  readonly kind: Kind
  readonly moment: number
}

/** Picks one of the recording's kinds uniformly at random, and then a moment of that kind. */
export function draw(history: DiskHistory, numbers: SeededNumbers): CrashMoment {
  const possible = kinds.filter((kind) => kind !== "sealing" || momentsOf(kind, history).length > 0)
  const kind = possible[numbers.below(possible.length)]!
  const moments = momentsOf(kind, history)
  return { kind, moment: moments[numbers.below(moments.length)]! }
}

function momentsOf(kind: Kind, history: DiskHistory): ReadonlyArray<number> {
  const { marks, moments, syncs } = history
  const timedMarks = marks.map(({ beganAt, line }) => ({ beganAt, mark: Mark.decode(line) }))
  const acknowledgements = timedMarks.filter(({ mark }) => Mark.isAcknowledgement(mark))
  const next = (at: number) => moments.find((moment) => moment > at) ?? moments.at(-1)!
  switch (kind) {
    case "anywhere":
      return moments
    case "creation":
      return moments.filter((moment) => moment < acknowledgements[0]!.beganAt)
    case "newFile":
      return filesIn(history.parent).flatMap(({ writes }) => {
        const from = writes[0]?.beganAt ?? Number.POSITIVE_INFINITY
        const until = Math.min(...writes.map(({ durableAt }) => durableAt))
        // Nothing depends on a file that is never synced.
        if (until === Number.POSITIVE_INFINITY) return []
        return moments.filter((moment) => moment > from && moment < until)
      })
    case "reopening": {
      const [, ...openings] = timedMarks.filter(({ mark }) => mark._tag === "Opening")
      const until = (from: number) =>
        timedMarks.find(({ beganAt, mark }) => beganAt > from && mark._tag === "Opened")!.beganAt
      return openings.flatMap(({ beganAt }) =>
        moments.filter((moment) => moment > beganAt && moment < until(beganAt))
      )
    }
    case "inSync":
      return syncs.map(({ beganAt }) => next(beganAt))
    case "afterSync":
      return syncs.map(({ returnedAt }) => next(returnedAt))
    case "acknowledgement":
      return acknowledgements.map(({ beganAt }) => next(beganAt))
    default: {
      const timesOf = (tag: "Began" | "Ended") =>
        timedMarks.flatMap(({ beganAt, mark }) =>
          mark._tag === tag && mark.step === kind ? [beganAt] : []
        )
      const ends = timesOf("Ended")
      return timesOf("Began").flatMap((from, at) =>
        moments.filter((moment) => moment > from && moment < ends[at]!)
      )
    }
  }
}
