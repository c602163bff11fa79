/**
 * Reads a duration such as `90d`, for the command and for the library.
 *
 * Proof: `test/layers/command/Flags.test.ts`, `test/layers/client/PromiseClient.test.ts`.
 */
import * as Duration from "effect/Duration"
import * as Option from "effect/Option"

/** A number of seconds, minutes, hours or days, such as `"90d"`. */
export type DurationText = `${number}${"s" | "m" | "h" | "d"}`

const unitMillis: Readonly<Record<string, number>> = {
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000
}

/** Returns whole milliseconds, or `undefined` unless the text is a number with a unit. */
export function millisOf(text: string): number | undefined {
  const count = text.slice(0, -1)
  const millis = Math.round(Number(count) * (unitMillis[text.slice(-1)] ?? Number.NaN))
  return count.trim() !== "" && Number(count) >= 0 && Number.isSafeInteger(millis)
    ? millis
    : undefined
}

/** Reads a text such as `"90d"`, or any duration of Effect. Returns `NaN` for anything else. */
export function millisOfInput(input: Duration.Input | DurationText): number {
  const millis = typeof input === "string" ? millisOf(input) : undefined
  if (millis !== undefined) return millis
  return Option.match(Duration.fromInput(input as Duration.Input), {
    onNone: () => Number.NaN,
    onSome: Duration.toMillis
  })
}
