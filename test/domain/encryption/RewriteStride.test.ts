/** SPEC §18: the strides of a rewrite overtake any writer, fill a long wait, and stay short otherwise. */
import { describe, expect, it } from "vitest"
import * as RewriteStride from "../../../src/domain/encryption/RewriteStride.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"

const mebibyte = 2 ** 20
const seeds = Array.from({ length: 300 }, (_, at) => at + 1)
const quiet = { writtenCount: 0, writtenBytes: 0, workMillis: 10, waitMillis: 0 }

interface Rows {
  count: number
  readonly bytes: number
  readonly isPlaintext: boolean
}

/** Takes one step from the front of the table, as `RewriteSteps` does. */
function step(table: Array<Rows>, { bytesMax, rowsMax }: RewriteStride.Stride) {
  const page = { seenCount: 0, sealedCount: 0, bytes: 0 }
  while (table.length > 0 && page.seenCount < rowsMax && page.bytes < bytesMax) {
    const rows = table[0]!
    const fitting = Math.ceil((bytesMax - page.bytes) / rows.bytes)
    const count = Math.min(rows.count, rowsMax - page.seenCount, fitting)
    page.seenCount += count
    page.sealedCount += rows.isPlaintext ? count : 0
    page.bytes += count * rows.bytes
    rows.count -= count
    if (rows.count === 0) table.shift()
  }
  return page
}

/** Rewrites the table. Before each stride, `write` returns the rows that clients append. */
function rewrite(
  table: Array<Rows>,
  write: (stride: RewriteStride.Stride) => Rows | undefined,
  { stepMillis = 10, waitMillis = 0 } = {}
) {
  const strides = []
  for (let stride = RewriteStride.first; strides.length < 5_000; ) {
    const { bytes = 0, count = 0 } = write(stride) ?? {}
    if (count > 0) table.push({ bytes, count, isPlaintext: false })
    const pages = Array.from({ length: stride.stepCount }, () => step(table, stride))
    const outcome = {
      seenCount: pages.reduce((sum, page) => sum + page.seenCount, 0),
      sealedCount: pages.reduce((sum, page) => sum + page.sealedCount, 0),
      writtenCount: count,
      writtenBytes: count * bytes,
      workMillis: stride.stepCount * stepMillis,
      waitMillis
    }
    strides.push({ ...stride, ...outcome })
    if (pages.some((page) => page.seenCount === 0)) return strides
    stride = RewriteStride.after(stride, outcome)
  }
  throw new Error("the table has not ended")
}

const plaintext = (count: number, bytes = 1_024) => [{ count, bytes, isPlaintext: true }]

describe("the strides of a rewrite", () => {
  it("reach the end of a table beside any writer that the leader admits, however much it adds in a rest", () => {
    for (const seed of seeds) {
      const { below } = seededNumbers(seed)
      const rowBytes = () => 20 + below(2 ** (1 + below(20)))
      const bytes = rowBytes()
      // A leader holds about 4,096 unapplied operations. The writer fills up to 32 MiB of them.
      const count = 1 + below(Math.min(4_096, Math.floor((32 * mebibyte) / bytes)))
      const restFactor = 1 + below(10)
      const table = plaintext(1 + below(20), rowBytes())
      const write = ({ activity }: RewriteStride.Stride) => ({
        bytes,
        count: activity === "overtaking" ? count : restFactor * count,
        isPlaintext: false
      })
      const strides = rewrite(table, write, { waitMillis: below(2) * below(100) })
      expect(strides.length, `seed ${seed}`).toBeLessThan(20 * (restFactor + 1) * 3)
    }
  })

  it("stay within their bounds, whatever the last stride met", () => {
    for (const seed of seeds) {
      const { below } = seededNumbers(seed)
      const amount = (bits: number) => below(2 ** below(bits))
      let last = RewriteStride.first
      for (let turn = 0; turn < 50; turn++) {
        const seenCount = Math.min(amount(18), last.stepCount * last.rowsMax)
        const outcome = {
          seenCount,
          sealedCount: below(4) === 0 ? below(seenCount + 1) : 0,
          writtenCount: amount(18),
          writtenBytes: amount(30),
          workMillis: amount(10),
          waitMillis: amount(14)
        }
        const next = RewriteStride.after(last, outcome)
        const stepsMax = Math.min(2 * last.stepCount, next.activity === "overtaking" ? 64 : 8)
        const rowsMax = Math.max(8_192, 4 * outcome.writtenCount) + next.stepCount
        const isWithin = (value: number, min: number, max: number) =>
          Number.isInteger(value) && value >= min && value <= max
        expect(
          [
            isWithin(next.stepCount, 1, stepsMax),
            isWithin(next.rowsMax, 128, Math.min(1_024, rowsMax / next.stepCount)),
            isWithin(next.bytesMax, mebibyte / 4, mebibyte)
          ],
          `seed ${seed}: ${JSON.stringify(next)}`
        ).toEqual([true, true, true])
        last = next
      }
    }
  })

  it.each([
    [0, 1],
    [19, 1],
    [60, 6],
    [1_000, 8]
  ])("fill a wait of %i ms with %i steps of 10 ms", (waitMillis, stepCount) => {
    const strides = rewrite(plaintext(20_000), () => undefined, { waitMillis })
    expect(new Set(strides.slice(3, -1).map((stride) => stride.stepCount))).toEqual(
      new Set([stepCount])
    )
  })

  it("give way to the busiest writer while most rows are in plaintext", () => {
    const busy = { ...quiet, writtenCount: 10_000, writtenBytes: 10 * mebibyte }
    const next = (sealedCount: number) =>
      RewriteStride.after(RewriteStride.first, { ...busy, seenCount: 256, sealedCount })
    expect(next(129)).toEqual(RewriteStride.first)
    expect(next(128)).toMatchObject({ stepCount: 2, activity: "overtaking" })
  })

  it("keep resting among large encrypted values, beside a writer of a few small values", () => {
    const table = [{ count: 100, bytes: mebibyte, isPlaintext: false }]
    const strides = rewrite(table, () => ({ count: 20, bytes: 1_024, isPlaintext: false }))
    for (const stride of strides.slice(1))
      expect(stride).toMatchObject({ stepCount: 2, activity: "passing" })
  })

  it("seal at most 8,192 small rows at once after overtaking a writer of large values", () => {
    const large = { count: 30, bytes: mebibyte, isPlaintext: false }
    const strides = rewrite([{ ...large, count: 130 }, ...plaintext(30_000, 50)], () => large)
    expect(Math.max(...strides.map((stride) => stride.stepCount))).toBeGreaterThan(32)
    expect(Math.max(...strides.map((stride) => stride.sealedCount))).toBeLessThan(8_192 + 64)
  })
})
