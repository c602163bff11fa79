/** A contributor can lower the limit of the tests' waits, and a wait that reaches it names its condition. */
import * as Effect from "effect/Effect"
import { expect, it, vi } from "vitest"
import * as HangGuard from "../../scripts/processes/HangGuard.ts"
import { until } from "../contracts/Transport.ts"

it("the hang limit is five minutes, unless the variable lowers it", () => {
  expect([undefined, "", "20"].map(HangGuard.millisOf)).toEqual([300_000, 300_000, 20_000])
})

it.for(["0", "-1", "1.5", "20s", "301"])("a hang limit of %s is refused", (variable) => {
  expect(() => HangGuard.millisOf(variable)).toThrow("a whole number from 1 to 300")
})

it("a wait for a message fails at the hang limit, and names its condition", async (context) => {
  vi.useFakeTimers({ toFake: ["performance"] })
  context.onTestFinished(() => void vi.useRealTimers())
  const messages: Array<string> = []
  const waiting = until(
    () => messages.length > 0,
    () => vi.advanceTimersByTime(HangGuard.hangMillis / 2)
  )
  await expect(Effect.runPromise(waiting)).rejects.toThrow(/never became true.*messages\.length/)
})
