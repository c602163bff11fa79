/** SPEC §22: a waiting watcher is woken by the first change to its keys, and not by changes to other keys. */

import { describe, expect, it } from "vitest"
import type { Revision } from "../../../../src/domain/Ids.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import { bytesMax, ChangeFeed } from "../../../../src/domain/store/watch/ChangeFeed.ts"
import * as Awkward from "../../../support/AwkwardData.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const bytes = Awkward.bytesOf
const revision = (value: number) => value as Revision
const endless = Number.MAX_SAFE_INTEGER

const changes = (at: number, ...keys: ReadonlyArray<string>) => ({
  revision: revision(at),
  rows: keys.map((key) => ({ key: bytes(key), stored: Buffer.of(0xff) }))
})

describe("the in-memory feed of changes for watchers", () => {
  it("wakes a key wait after a snapshot, which may have changed its key", () => {
    const feed = new ChangeFeed(revision(1))
    let wakeCount = 0
    feed.waitForKey(Span.only(bytes("a")), () => wakeCount++)
    feed.restart(revision(9))
    expect(wakeCount).toBe(1)
  })

  it("wakes exactly the watchers whose span contains a changed key", () => {
    const numbers = seededNumbers(47)
    const names = Awkward.keys(numbers, 30)
    const spanOf = (): Awkward.DrawnSpan => {
      if (numbers.below(3) > 0) return Awkward.span(numbers, names)
      const name = Awkward.pick(numbers, names)
      return { span: Span.only(bytes(name)), has: (key) => key === name }
    }
    const feed = new ChangeFeed(revision(1))
    const waiting = new Map<number, { has: (key: string) => boolean; withdraw: () => void }>()
    const woken = new Map<number, number | undefined>()
    let wokenCount = 0
    for (let round = 1; round < 3_000; round++) {
      const { has, span } = spanOf()
      const withdraw = feed.wait(span, (at) => woken.set(round, at))
      waiting.set(round, { has, withdraw })
      if (numbers.below(5) === 0) {
        const [someone, { withdraw: leave }] = [...waiting][numbers.below(waiting.size)]!
        leave()
        waiting.delete(someone)
      }
      const keys = [...new Set([Awkward.near(numbers, names), Awkward.near(numbers, names)])].sort()
      feed.note(changes(round, ...keys))
      feed.tell(endless)
      const expected = [...waiting].filter(([, one]) => keys.some(one.has))
      expect([...woken.keys()].toSorted()).toEqual(expected.map(([id]) => id).toSorted())
      expect([...woken.values()].every((at) => at === round)).toBe(true)
      wokenCount += woken.size
      for (const id of woken.keys()) waiting.delete(id)
      woken.clear()
    }
    expect(wokenCount).toBeGreaterThan(1_000)
    expect(waiting.size, "some wait for what never comes").toBeGreaterThan(10)
  })

  it("does not wake a watcher that another watcher's callback has cancelled during the same commit", () => {
    const spans = [Span.all, Span.only(bytes("a")), { _tag: "Prefix", prefix: bytes("a") } as const]
    for (const first of spans) {
      const feed = new ChangeFeed(revision(1))
      const called: Array<number> = []
      const withdrawals = [first, ...spans, ...spans].map((span, id) =>
        feed.wait(span, () => {
          called.push(id)
          for (const withdraw of withdrawals) withdraw()
          feed.wait(span, () => called.push(-1))
        })
      )
      feed.note(changes(1, "a"))
      feed.tell(endless)
      expect(called, "the others were withdrawn").toHaveLength(1)
      feed.note(changes(2, "a"))
      feed.tell(endless)
      expect(called.slice(1), "it has come back").toEqual([-1])
    }
  })

  it("reports no change for a failed commit", () => {
    const feed = new ChangeFeed(revision(1))
    let wakes = 0
    feed.wait(Span.all, () => (wakes += 1))
    feed.note(changes(1, "a"))
    feed.drop()
    feed.tell(endless)
    expect([...feed.from(revision(1))]).toEqual([])
    expect(wakes).toBe(0)
  })

  it("stays within its memory limit, even if its changes are views of large buffers", () => {
    const feed = new ChangeFeed(revision(1))
    const name = (at: number) => String(at).padStart(4, "0")
    for (let at = 1; at <= 2_000; at++) {
      const request = Buffer.alloc(65_536, name(at))
      feed.note({
        revision: revision(at),
        rows: [{ key: request.subarray(0, 4), stored: request.subarray(100, 120) }]
      })
      feed.tell(endless)
    }
    const rows = [...feed.from(feed.since)].flatMap((held) => held.rows)
    const buffers = new Set(rows.flatMap(({ key, stored }) => [key.buffer, stored.buffer]))
    const bytes = [...buffers].reduce((sum, { byteLength }) => sum + byteLength, 0)
    expect(bytes).toBeLessThanOrEqual(bytesMax)
    expect(rows.length).toBeGreaterThan(1_000)
    const texts = rows.map(({ key, stored }) => `${Buffer.from(key)} ${Buffer.from(stored)}`)
    const expected = rows.map((_, at) => name(feed.since + at))
    expect(texts).toEqual(expected.map((each) => `${each} ${each.repeat(5)}`))
  })

  it("wakes even a watcher of unchanged keys when the feed restarts, or when other changes fill a quarter of the history's byte limit", () => {
    const feed = new ChangeFeed(revision(1))
    const woken: Array<number | undefined> = []
    const wait = () => feed.wait(Span.only(bytes("never")), (at) => woken.push(at))
    wait()
    feed.restart(revision(9))
    expect(woken, "it looks where it was").toEqual([undefined])
    wait()
    for (let at = 9; woken.length === 1; at++) {
      feed.note(changes(at, "other"))
      feed.tell(400)
    }
    // Two rows of 53 bytes exceed a quarter of 400. The watcher learns that its keys did not change before
    // revision 11.
    expect(woken).toEqual([undefined, 11])
  })

  it("wakes every watcher at its own position after a gap, but only if the gap is committed", () => {
    const feed = new ChangeFeed(revision(1))
    const woken: Array<number | undefined> = []
    for (const key of ["before", "after", "never"])
      feed.wait(Span.only(bytes(key)), (at) => woken.push(at))
    feed.noteGap(revision(1))
    feed.drop()
    feed.tell(endless)
    expect(woken).toEqual([])
    feed.note(changes(1, "before"))
    feed.noteGap(revision(2))
    feed.note(changes(3, "after"))
    feed.tell(endless)
    expect(woken).toEqual([undefined, undefined, undefined])
    expect([...feed.from(feed.since)]).toMatchObject([{ revision: 3 }])
  })
})
