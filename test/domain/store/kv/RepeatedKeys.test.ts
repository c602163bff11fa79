/** An import tells a mere repeat from a second value, however many keys lie between the two. */
import { crc32 } from "node:zlib"
import { expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import { RepeatedKeys } from "../../../../src/domain/store/kv/RepeatedKeys.ts"

const pair = (key: string, value: string) => ({ key: Buffer.from(key), value: Buffer.from(value) })
const outcomeOf = (keys: RepeatedKeys, ...given: Parameters<RepeatedKeys["add"]>) =>
  Result.merge(keys.add(...given))

it("an import remembers the value and the line of each of 30,000 keys", () => {
  const keys = new RepeatedKeys()
  const lines = Array.from({ length: 30_000 }, (_, at) => at + 1)
  const add = (line: number, value: string) => outcomeOf(keys, pair(`k${line}`, value), line)
  expect(lines.filter((line) => add(line, `${line}`) !== true)).toEqual([])
  expect(lines.filter((line) => add(line, `${line}`) !== false)).toEqual([])
  expect(lines.filter((line) => !`${add(line, "")}`.startsWith(`line ${line} has`))).toEqual([])
})

it("an import distinguishes keys and values with the same checksum, and two deadlines", () => {
  const [first, second] = ["plumless", "buckeroo"] as const
  expect(crc32(first)).toBe(crc32(second))
  const keys = new RepeatedKeys()
  expect(outcomeOf(keys, pair(first, first), 1)).toBe(true)
  expect(outcomeOf(keys, pair(second, first), 2)).toBe(true)
  expect(outcomeOf(keys, pair(first, second), 3)).toMatch(/^line 1 /)
  expect(outcomeOf(keys, { ...pair(second, first), expiresAt: 1 }, 4)).toMatch(/^line 2 /)
})

it("an import refuses a new key beyond its limit, but not a repeat", () => {
  const keys = new RepeatedKeys({ keysMax: 2 })
  expect(["a", "b", "a", "c"].map((key) => outcomeOf(keys, pair(key, ""), 1))).toEqual([
    true,
    true,
    false,
    expect.stringContaining("at most 2 keys")
  ])
})
