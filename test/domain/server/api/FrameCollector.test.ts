/** SPEC §7: whatever pieces a connection delivers, the parser receives the same bytes, as whole frames. */
import { describe, expect, it } from "vitest"
import { FrameCollector } from "../../../../src/domain/server/api/FrameCollector.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const frameOf = (length: number, random: { below: (max: number) => number }): Buffer => {
  const header: Array<number> = []
  for (let rest = length; ; rest = Math.floor(rest / 128)) {
    if (rest < 128) {
      header.push(rest)
      break
    }
    header.push((rest % 128) + 128)
  }
  return Buffer.from([...header, ...Array.from({ length }, () => random.below(256))])
}

describe("FrameCollector, which reassembles length-prefixed frames from a connection,", () => {
  it("returns whole frames in order, however the stream is split into chunks", () => {
    const random = seededNumbers(5)
    const counts = { partial: 0, joined: 0 }
    for (let round = 0; round < 500; round++) {
      const frames = Array.from({ length: 1 + random.below(8) }, () =>
        frameOf(1 + random.below(random.below(3) === 0 ? 20_000 : 200), random)
      )
      const ends = new Set<number>([0])
      let end = 0
      for (const frame of frames) {
        end += frame.length
        ends.add(end)
      }
      const all = Buffer.concat(frames)
      const collector = new FrameCollector()
      const received: Array<Uint8Array> = []
      let [fed, given] = [0, 0]
      while (fed < all.length) {
        const next = Math.min(all.length, fed + 1 + random.below(random.below(2) === 0 ? 3 : 9_000))
        const complete = collector.add(all.subarray(fed, next))
        fed = next
        given += complete.length
        received.push(complete)
        // Everything that is complete was returned, and nothing else.
        expect(ends.has(given)).toBe(true)
        expect(Math.max(...[...ends].filter((one) => one <= fed))).toBe(given)
        if (complete.length === 0) counts.partial += 1
        else if (given < fed) counts.joined += 1
        if (given === fed) expect(collector.frameBytes).toBe(0)
        else if (collector.frameBytes > 0) expect(ends.has(given + collector.frameBytes)).toBe(true)
      }
      expect(Buffer.concat(received).equals(all)).toBe(true)
    }
    expect(Math.min(counts.partial, counts.joined)).toBeGreaterThan(500)
  })

  it("reports the length of an incomplete frame as soon as its length prefix has arrived", () => {
    const collector = new FrameCollector()
    const frame = frameOf(8_000_000, { below: () => 1 })
    for (const [at, expected] of [
      [1, 0],
      [2, 0],
      [3, 0],
      [4, frame.length],
      [5_000, frame.length]
    ] as const) {
      collector.add(frame.subarray(at === 5_000 ? 4 : at - 1, at))
      expect(collector.frameBytes).toBe(expected)
    }
  })

  it("reports an infinite frame length if the length prefix is far too large", () => {
    const collector = new FrameCollector()
    collector.add(Buffer.alloc(16, 0xff))
    expect(collector.frameBytes).toBe(Number.POSITIVE_INFINITY)
  })
})
