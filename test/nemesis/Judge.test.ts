/** Tests the judge on hand-written histories, and on histories of an in-memory store with planted bugs. */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { describe, expect, it } from "vitest"
import { seededNumbers } from "../support/SeededNumbers.ts"
import type { Answer, Call } from "./History.ts"
import * as Judge from "./Judge.ts"
import type { PlantedLie } from "./Planted.ts"
import { Recorder } from "./Recorder.ts"

/** An acknowledged put. `at` holds its start and end times. */
const put = (key: string, revision: number, at: readonly [from: number, to: number]): Call => {
  const input = { _tag: "Put", key, value: `${key} at ${at[0]}` } as const
  const parts = [{ input, output: { _tag: "Written", revision } as const }]
  return {
    ...{ client: "c", writes: [input], isInSession: false, invokedAt: at[0] },
    end: { _tag: "Answered", at: at[1], answer: { parts, taken: revision } }
  }
}

const unknownPut = (key: string, invokedAt: number): Call => ({
  ...{ client: "c", isInSession: false, invokedAt },
  writes: [{ _tag: "Put", key, value: `${key} at ${invokedAt}` }],
  end: { _tag: "Unknown", reason: "ConnectionLost" }
})

const findings = (calls: ReadonlyArray<Call>, last: number) => Judge.judge(calls, last).violations

describe("the checker of revisions in a recorded client history", () => {
  const both = [put("a", 1, [0, 1]), put("b", 2, [2, 3])]

  it("accepts writes with consecutive revisions", () => {
    expect(findings(both, 2)).toEqual([])
    expect(findings([put("a", 2, [0, 3]), put("b", 1, [2, 4])], 2)).toEqual([])
  })

  it("reports two writes with the same revision", () => {
    expect(findings([put("a", 1, [0, 3]), put("b", 1, [2, 4])], 1)).toEqual([
      expect.stringContaining("revision 1 belongs to both client c's call at 0.000 (Put a) and")
    ])
  })

  it("reports revisions that go backwards in real time, even across keys", () => {
    expect(findings([put("a", 2, [0, 1]), put("b", 1, [2, 3])], 2)).toEqual([
      expect.stringContaining("took revision 1, and 2 was seen before it began")
    ])
  })

  it("reports a store whose final revision is higher or lower than the recorded writes allow", () => {
    expect(findings(both, 3)).toEqual([expect.stringContaining("so 1 more changes were made")])
    expect(findings([...both, unknownPut("c", 4)], 3)).toEqual([])
    expect(findings(both, 1)).toEqual([expect.stringContaining("the store ended at 1")])
  })
})

describe("the checker of a recorded client history", () => {
  it("reports a retried write of a session that its client found to be applied twice", () => {
    const [call] = [put("a", 1, [0, 1])]
    const wrong = { parts: [], wrong: "only this client writes chain" }
    const retry: Call = { ...call!, invokedAt: 2, end: { _tag: "Answered", at: 3, answer: wrong } }
    expect(findings([call!, retry], 1)).toEqual([expect.stringContaining("only this client")])
  })
})

describe("the linearizability check of a recorded client history", () => {
  it("is undecided, and reports no violation, if it exceeds its limit on search steps", () => {
    const calls = Array.from({ length: 20 }, (_, at) => put("a", at + 1, [0, 100]))
    expect(Judge.judge(calls, 20, { workMax: 5 })).toEqual({ violations: [], isUndecided: true })
  })
})

/** Runs one client against an in-memory store through the recorder, and judges the history. */
const recordAndJudge = (lie: PlantedLie | undefined) =>
  Effect.gen(function* () {
    const recorder = new Recorder(lie)
    const numbers = seededNumbers(1)
    const store = new Map<string, { readonly value: string; readonly revision: number }>()
    let revision = 0
    for (let at = 0; at < 400; at++) {
      const key = `k${numbers.below(4)}`
      if (numbers.below(2) === 0) {
        const input = { _tag: "Put", key, value: `${at}` } as const
        const write = Effect.sync((): Answer => {
          revision += 1
          store.set(key, { value: `${at}`, revision })
          return { parts: [{ input, output: { _tag: "Written", revision } }], taken: revision }
        })
        yield* recorder.run({ client: "c", writes: [input], isInSession: false }, write)
      } else {
        const read = Effect.sync((): Answer => {
          const entry = store.get(key)
          const output = entry ? ({ _tag: "Found", ...entry } as const) : undefined
          return {
            parts: [{ input: { _tag: "Get", key }, output: output ?? { _tag: "NotFound" } }],
            seen: entry?.revision
          }
        })
        yield* recorder.run({ client: "c", writes: [], isInSession: false }, read)
      }
    }
    return Judge.judge(recorder.calls, revision)
  }).pipe(Effect.runPromise)

describe("the recorder of client calls", () => {
  it("records an interrupted write with an unknown outcome", async () => {
    const recorder = new Recorder()
    const request = { client: "c", writes: unknownPut("a", 0).writes, isInSession: false }
    const client = Effect.runFork(recorder.run(request, Effect.never))
    await Effect.runPromise(Fiber.interrupt(client))
    expect(recorder.calls).toMatchObject([{ ...request, end: { _tag: "Unknown" } }])
  })

  it("records a failed write's outcome as unknown, unless the error proves that it was not applied", async () => {
    const recorder = new Recorder()
    const endOf = async (tag: string, writes: Call["writes"]) => {
      const failure = Effect.fail({ _tag: tag, message: "" })
      await Effect.runPromise(recorder.run({ client: "c", writes, isInSession: false }, failure))
      return recorder.calls.at(-1)?.end._tag
    }
    const { writes } = unknownPut("a", 0)
    expect(await endOf("NotLeader", writes)).toBe("Refused")
    for (const tag of ["ConnectionLost", "LeaderLost", "WriteOutcomeUnknown", "Anything"]) {
      expect(await endOf(tag, writes)).toBe("Unknown")
      expect(await endOf(tag, [])).toBe("Refused")
    }
  })

  it("produces a linearizable history from a correct store", async () => {
    expect(await recordAndJudge(undefined)).toEqual({ violations: [], isUndecided: false })
  })

  it.each(["stale-read", "lost-write"] as const)(
    "produces a history that is not linearizable if it has the planted bug %s",
    async (lie) => {
      const { violations } = await recordAndJudge(lie)
      expect(violations[0]).toContain("no order explains the answer of")
    }
  )
})
