/** The phases of a write add up to its total, and each wait lands in the phase that caused it. */
import { describe, expect, it } from "vitest"
import type { LogIndex, Term } from "../../../../src/domain/Ids.ts"
import { EntryTimelines } from "../../../../src/domain/replication/engine/EntryTimelines.ts"
import { Timeline } from "../../../../src/domain/replication/engine/Timeline.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

/** Queue, sync, commit, apply and answer of a request that arrived at 0. */
const phasesOf = (timeline: Timeline, endedAt: number) => {
  const { totalMillis: _, ...phases } = timeline.millisOf({ startedAt: 0, endedAt })
  return Object.values(phases)
}

const hardState = (commit: number, term = 1) => ({
  commit: commit as LogIndex,
  term: term as Term,
  vote: undefined
})

/** Entry 5 of term 1, whose write starts at 10 and is durable at 30. */
const written = (commit = 4) => {
  const rounds = new EntryTimelines()
  const timeline = new Timeline()
  rounds.appended({ index: 5 as LogIndex, term: 1 as Term }, timeline)
  rounds.roundStarted(hardState(commit), 10)
  rounds.synced(30)
  return { rounds, timeline }
}

describe("the timer of a write's phases on the leader (queue, sync, commit, apply, answer)", () => {
  it("rounds the duration of each phase to whole milliseconds that add up to the total", () => {
    const numbers = seededNumbers(1)
    for (let run = 0; run < 1_000; run++) {
      const timeline = new Timeline()
      let now = 0
      const exact = [0, 1, 2, 3, 4].map(() => numbers.below(30) / 10)
      for (const [at, phase] of (["sync", "commit", "apply", "answer"] as const).entries()) {
        now += exact[at]!
        timeline.enter(phase, now)
      }
      now += exact[4]!
      const phases = phasesOf(timeline, now)
      expect(phases.reduce((sum, millis) => sum + millis)).toBe(Math.round(now))
      for (const [at, millis] of phases.entries()) {
        expect(Number.isInteger(millis) && millis >= 0).toBe(true)
        expect(Math.abs(millis - exact[at]!)).toBeLessThan(1.001)
      }
    }
  })

  it("enters no further phase once the write has failed", () => {
    const timeline = new Timeline()
    timeline.enter("sync", 10)
    timeline.fail()
    timeline.enter("commit", 20)
    expect(timeline.phase).toBe("sync")
  })
})

describe("the breakdown of an entry's latency into sync, commit and apply time", () => {
  it("counts no commit time for an entry that is committed before it is on the leader's own disk", () => {
    expect(phasesOf(written(5).timeline, 100)).toEqual([10, 20, 0, 70, 0])
  })

  it("counts the entry's own disk write as sync time, and not again as commit time", () => {
    const { rounds, timeline } = written()
    rounds.roundEnded(30)
    rounds.roundStarted(hardState(5), 100)
    expect(phasesOf(timeline, 100)).toEqual([10, 20, 70, 0, 0])
  })

  it("counts the engine loop's last iteration before the commit as sync and apply time, not as commit time", () => {
    const { rounds, timeline } = written()
    rounds.roundEnded(30)
    rounds.roundStarted(hardState(4), 35)
    rounds.synced(835)
    rounds.roundEnded(935)
    rounds.roundStarted(hardState(5), 935)
    expect(phasesOf(timeline, 935)).toEqual([10, 820, 5, 100, 0])
  })

  it.each(["idle", "busy"])(
    "counts an iteration of the engine loop as commit time if one more iteration (%s) runs before the entry commits",
    (next) => {
      const { rounds, timeline } = written()
      rounds.roundEnded(30)
      rounds.roundStarted(hardState(4), 30)
      rounds.synced(830)
      rounds.roundEnded(830)
      if (next === "idle") rounds.idled()
      else {
        rounds.roundStarted(hardState(4), 830)
        rounds.roundEnded(830)
      }
      rounds.roundStarted(hardState(5), 900)
      expect(phasesOf(timeline, 900)).toEqual([10, 20, 870, 0, 0])
    }
  )

  it("keeps counting commit time if the commit index reaches the entry's index only in a later term", () => {
    const { rounds, timeline } = written()
    rounds.roundEnded(30)
    rounds.roundStarted(hardState(5, 2), 100)
    expect(timeline.phase).toBe("commit")
  })
})
