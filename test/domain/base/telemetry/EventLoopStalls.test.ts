import { expect, it } from "vitest"
import {
  EventLoopStalls,
  StallReports
} from "../../../../src/domain/base/telemetry/EventLoopStalls.ts"
import { reportMillisMin } from "../../../../src/domain/base/telemetry/LogThrottle.ts"

it("the total stall time of the event loop is the sum of a periodic timer's delays, including a stall in progress", () => {
  const held = new EventLoopStalls({ intervalMillis: 100, startedAt: 1_000 })
  expect(held.totalAt(1_100)).toBe(0)
  expect(held.fired(1_100)).toBeUndefined()
  expect(held.fired(1_230), "a little late").toBeUndefined()
  expect(held.totalAt(1_230)).toBe(30)
  expect(held.totalAt(2_330), "has not fired for a second").toBe(1_030)
  expect(held.fired(2_330)).toEqual({ millis: 1_000, unreportedCount: 0 })
  expect(held.totalAt(2_430)).toBe(1_030)
})

it("reports of event loop stalls are rate-limited, and each report counts the stalls that were not reported", () => {
  const held = new EventLoopStalls({ intervalMillis: 100, startedAt: 0 })
  expect(held.fired(600)).toEqual({ millis: 500, unreportedCount: 0 })
  expect(held.fired(1_200)).toBeUndefined()
  expect(held.fired(600 + reportMillisMin)).toMatchObject({ unreportedCount: 1 })
})

it("an event loop stall is reported only once if the timers of several nodes in one process detect it", () => {
  const reports = new StallReports()
  const timers = [0, 300, 600].map(
    (startedAt) => new EventLoopStalls({ intervalMillis: 1_000, reports, startedAt })
  )
  const fire = (at: number) => timers.flatMap((timer, nth) => timer.fired(at + nth) ?? [])
  expect(fire(5_000)).toEqual([{ millis: 4_000, unreportedCount: 0 }])
  expect(fire(8_000), "a second stall, within the rate limit").toEqual([])
  expect(fire(20_000)).toMatchObject([{ unreportedCount: 1 }])
})
