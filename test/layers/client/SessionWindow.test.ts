/** SPEC §7: which sequence numbers may be in flight at the same time. */
import { describe, expect, it } from "vitest"
import type { SessionId, SessionSequence } from "../../../src/domain/replication/log/Request.ts"
import { openMax, SessionWindow } from "../../../src/layers/client/SessionWindow.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"

const sessionId = "ab".repeat(16) as SessionId

describe("a session's window of sequence numbers in flight", () => {
  it("issues sequence numbers in order, but withholds number n while number n - 64 is still in flight", () => {
    for (let seed = 0; seed < 50; seed++) {
      const random = seededNumbers(seed)
      const window = new SessionWindow(sessionId)
      const open: Array<SessionSequence> = []
      for (let step = 0, last = 0; step < 1_000; step++) {
        if (random.below(2) === 0 && open.length > 0) {
          window.close(open.splice(random.below(open.length), 1)[0]!)
          continue
        }
        const next = window.next()
        const lowest = Math.min(...open.map(({ sequence }) => sequence))
        if (next === undefined)
          expect(open.map((each) => each.sequence)).toContain(last + 1 - openMax)
        else {
          last += 1
          expect(next).toEqual({ sessionId, sequence: last })
          if (open.length > 0) expect(last - lowest).toBeLessThan(openMax)
          open.push(next)
        }
      }
    }
  })

  it("throws if the same sequence number is marked as finished twice", () => {
    const window = new SessionWindow(sessionId)
    const first = window.next()!
    window.close(first)
    expect(() => window.close(first)).toThrow()
  })
})
