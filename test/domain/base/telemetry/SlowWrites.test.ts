import { expect, it } from "vitest"
import { reportMillisMin } from "../../../../src/domain/base/telemetry/LogThrottle.ts"
import { SlowWrites, slowMillisMin } from "../../../../src/domain/base/telemetry/SlowWrites.ts"

it("the first slow write to the Raft log is reported, and later reports are rate-limited and count the unreported slow writes", () => {
  const writes = new SlowWrites()
  const at = (endedAt: number, millis = slowMillisMin) => writes.toReport({ endedAt, millis })
  expect(at(0, slowMillisMin - 1), "fast enough").toBeUndefined()
  expect(at(10)).toBe(0)
  expect(at(11)).toBeUndefined()
  expect(at(12, 1), "a fast one is none of those").toBeUndefined()
  expect(at(9 + reportMillisMin)).toBeUndefined()
  expect(at(10 + reportMillisMin)).toBe(2)
  expect(at(11 + reportMillisMin)).toBeUndefined()
  expect(at(10 + 2 * reportMillisMin)).toBe(1)
})
