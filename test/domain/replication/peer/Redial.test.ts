import { expect, it } from "vitest"
import { Redial } from "../../../../src/domain/replication/peer/Redial.ts"

const failed = { isWelcomed: false, lastedMillis: 1 }
const closed = { isWelcomed: true, lastedMillis: 1 }

it("the delay before reconnecting to a peer doubles after each failure, and resets when the peer first accepts a connection", () => {
  const redial = new Redial({ min: 50, max: 300 })
  const pauses = [failed, failed, failed, failed, closed, failed].map((session) =>
    redial.pauseAfter(session)
  )
  expect(pauses).toEqual([100, 200, 300, 300, 50, 100])
})

it("the delay before reconnecting grows for a peer that accepts each connection and closes it at once", () => {
  const redial = new Redial({ min: 50, max: 300 })
  const pauses = [closed, closed, closed, closed].map((session) => redial.pauseAfter(session))
  expect(pauses).toEqual([50, 100, 200, 300])
  expect(redial.pauseAfter({ isWelcomed: true, lastedMillis: 301 })).toBe(50)
})
