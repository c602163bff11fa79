/** Durations on the command line. */
import { expect, it } from "@effect/vitest"
import * as Option from "effect/Option"
import * as Flags from "../../../src/layers/command/Flags.ts"

it("a duration flag accepts seconds, or a number with a unit", () => {
  expect(["2", "1.5", "30s", "15m", "1.5h", "90d"].map(Flags.millisOf)).toEqual(
    [2_000, 1_500, 30_000, 900_000, 5_400_000, 7_776_000_000].map(Option.some)
  )
})

it.each(["", " ", "d", "-1s", "1M", "5ms", "1h30m", "1e308", "Infinity"])(
  "a duration flag refuses an invalid duration: %j",
  (text) => {
    expect(Flags.millisOf(text)).toEqual(Option.none())
  }
)
