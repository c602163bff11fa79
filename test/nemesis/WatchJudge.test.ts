/** Tests the watch judge on hand-written events, both correct and faulty. */
import { describe, expect, it } from "vitest"
import type { Call } from "./History.ts"
import * as WatchJudge from "./WatchJudge.ts"
import { type Change, leasePrefix, type Told, type Watched } from "./Witnessed.ts"

/** An acknowledged put that creates `revision`. `at` holds its start and end times. */
const put = (key: string, revision: number, at: readonly [from: number, to: number]): Call => {
  const input = { _tag: "Put", key, value: `${revision}` } as const
  const parts = [{ input, output: { _tag: "Written", revision } as const }]
  return {
    ...{ client: "c", writes: [input], isInSession: false, invokedAt: at[0] },
    end: { _tag: "Answered", at: at[1], answer: { parts, taken: revision } }
  }
}
const calls = [put("a", 1, [0, 1]), put("b", 2, [2, 3]), put("a", 3, [4, 5])]
const unknownPut: Call = {
  ...put("c", 4, [6, 7]),
  end: { _tag: "Unknown", reason: "ConnectionLost" }
}

const change = (key: string, value: number, createRevision = value): Change => ({
  ...{ key, value: `${value}` },
  createRevision
})
const event = (revision: number, ...changes: ReadonlyArray<Change>): Told => ({
  ...{ revision, changes },
  at: 2 * revision
})
const start = event(0)
const [first, second, third] = [
  event(1, change("a", 1)),
  event(2, change("b", 2)),
  event(3, change("a", 3, 1))
]
const watched = (...all: ReadonlyArray<Told>): Watched => ({ watcher: "w", askedAt: 0, told: all })
const findings = (history: ReadonlyArray<Call>, ...all: ReadonlyArray<Told>) =>
  WatchJudge.findings(history, [watched(...all)])

describe("the checker of watch events in a recorded client history", () => {
  it("accepts a watcher that receives every change once, from its starting revision", () => {
    expect(findings(calls, start, first, second, event(2), third)).toEqual([])
    expect(findings(calls, event(1), second)).toEqual([])
  })

  it("reports a missing or repeated revision", () => {
    expect(findings(calls, start, first, third)).toEqual([
      "w received revision 3 after revision 1",
      "w received nothing for revision 2, in which c put b = 2"
    ])
    expect(findings(calls, start, first, second, second, third)).toEqual([
      "w received revision 2 after revision 2"
    ])
    expect(findings(calls, start, first, event(2), third)).toContain(
      "w received a mark of revision 2 after revision 1"
    )
  })

  it("reports a watch that starts at the wrong revision", () => {
    const from = { ...watched(event(1), second), from: 1 }
    expect(WatchJudge.findings(calls, [from])).toEqual([
      "w received a mark of revision 1 after revision 0"
    ])
    const late = { ...watched(start, first, second, third), askedAt: 3.5 }
    expect(WatchJudge.findings(calls, [late])).toEqual([
      "w began to watch after revision 0, though 2 was known before"
    ])
  })

  it("reports an event with a wrong value or create revision, or that arrives before its write was sent", () => {
    const [wrong] = findings(calls, start, first, event(2, change("b", 9, 2)), third)
    expect(wrong).toBe("w received put b = 9 for revision 2, in which c put b = 2")
    expect(findings(calls, start, first, second, event(3, change("a", 3)))).toEqual([
      "w received a at revision 3 with create revision 3, not 1"
    ])
    expect(findings(calls, start, first, { ...second, at: 1 }, third)).toEqual([
      "w received revision 2 before c sent the write"
    ])
  })

  it("reports two watchers that receive different changes for the same revision", () => {
    const other = { ...watched(event(2), event(3, change("a", 3, 2))), watcher: "v" }
    expect(WatchJudge.findings(calls, [watched(start, first, second, third), other])).toEqual([
      "v and w disagree about revision 3: put a = 3 (created by 2), and put a = 3 (created by 1)"
    ])
  })

  it("accepts at most one event for a write of unknown outcome, and no event for a refused write", () => {
    const all = [start, first, second, third, event(4, change("c", 4))]
    expect(findings([...calls, unknownPut], ...all)).toEqual([])
    expect(findings([...calls, unknownPut], ...all, event(5, change("c", 4)))).toContain(
      "a watcher received put c = 4 at revision 5, which matches no write"
    )
    const refused: Call = { ...unknownPut, end: { _tag: "Refused", reason: "NotLeader" } }
    expect(findings([...calls, refused], ...all)).toEqual([
      "a watcher received put c = 4 at revision 4, which matches no write"
    ])
  })

  it("accepts a delete event of a leased key that no client requested, but reports such a put event", () => {
    const key = `${leasePrefix}1`
    expect(findings(calls, start, first, second, third, event(4, { key }))).toEqual([])
    expect(findings(calls, start, first, second, third, event(4, change(key, 4)))).toHaveLength(1)
  })
})
