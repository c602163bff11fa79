/** SPEC §16: the revision at which a store continues an older copy of its data. */
import { expect, it } from "vitest"
import { after } from "../../../../src/domain/store/kv/FirstRevision.ts"
import { revisionMax } from "../../../../src/domain/store/kv/RevisionCommand.ts"

const nowMillis = Date.UTC(2027, 0)
const minute = 60_000
const byClock = after(0, { nowMillis })

it.each([0, -1, Number.NaN, Date.UTC(2025, 11), Date.UTC(2226, 0), 8e15])(
  "a clock at %d adds only 10^9",
  (nowMillis) => expect(after(7, { nowMillis, savedAtMillis: 0 })).toBe(1_000_000_007)
)

it("every result is a whole number, at least 10^9 higher, that an entry can hold", () => {
  const times = [0, Date.UTC(2026, 0), nowMillis + 0.5, Date.UTC(2226, 0) - 1]
  for (const revision of [0, 1, byClock - 1, byClock + 1, revisionMax - 1e9])
    for (const nowMillis of times)
      for (const savedAtMillis of times) {
        const result = after(revision, { nowMillis, savedAtMillis })
        expect(result).toSatisfy(Number.isSafeInteger)
        expect(result).toBeGreaterThanOrEqual(revision + 1e9)
        expect(result).toBeLessThanOrEqual(revisionMax)
      }
})

it.each([
  ["far below the clock", 5, undefined],
  ["of a store that was just restored", byClock, undefined],
  ["of a store that a wrong clock has put far ahead", 100 * byClock, nowMillis]
])("a copy %s gains 10,000 a second, even after 200,000 writes", (_, revision, savedAtMillis) => {
  const first = after(revision + 200_000, { nowMillis: nowMillis + minute, savedAtMillis })
  const second = after(revision, { nowMillis: nowMillis + 2 * minute, savedAtMillis })
  expect(second - first).toBeGreaterThanOrEqual(600_000 - 200_000)
})

it("restores do not add up, once the clock has caught up", () => {
  const later = { nowMillis: nowMillis + 3 * 24 * 60 * minute, savedAtMillis: nowMillis }
  expect(after(after(byClock, { nowMillis }), later)).toBe(after(0, later))
})
