/** SPEC §22: watchers of one span share one read and one encoding, and each gets every change once. */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import type { Revision } from "../../../src/domain/Ids.ts"
import * as ChangeFrame from "../../../src/domain/server/api/ChangeFrame.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import { ChangeFeed } from "../../../src/domain/store/watch/ChangeFeed.ts"
import { WatchGroups } from "../../../src/layers/store/WatchGroups.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"

const spanOf = (prefix: string): Span.Span => ({ _tag: "Prefix", prefix: Buffer.from(prefix) })

/** A node whose pages hold at most three revisions, and whose time slices the test runs. */
function makeNode() {
  const feed = new ChangeFeed(1 as Revision)
  const keys: Array<Buffer> = []
  const work: Array<() => void> = []
  const counts = { reads: 0 }
  const revisionsIn = (span: Span.Span, from: number, until = keys.length + 1) =>
    keys.flatMap((key, at) =>
      at + 1 >= from && at + 1 < until && Span.contains(span, Span.only(key)) ? [at + 1] : []
    ) as Array<Revision>
  const groups = new WatchGroups({
    feed,
    revision: () => keys.length as Revision,
    read: (span, from) => {
      counts.reads += 1
      const next = Math.min(from + 3, keys.length + 1) as Revision
      const sets = revisionsIn(span, from, next).map((revision) => ({
        revision,
        changes: [{ _tag: "Delete", key: keys[revision - 1]! } as const]
      }))
      return { next, sets }
    },
    later: (piece) => void work.push(piece),
    atOnceMax: 4
  })
  const write = (text: string, historyBytesMax = 1 << 30) => {
    const key = Buffer.from(text)
    feed.note({ revision: keys.push(key) as Revision, rows: [{ key, stored: key }] })
    feed.tell(historyBytesMax)
  }
  const join = (span: Span.Span, accepts = () => true) => {
    const frames: Array<Uint8Array> = []
    const ends: Array<Exit.Exit<Revision>> = []
    const accepted: Array<Uint8Array> = []
    const sink = {
      offer: (frame: Uint8Array) => accepts() && accepted.push(frame) > 0,
      flush: () => void frames.push(...accepted.splice(0))
    }
    const first = keys.length + 1
    const leave = groups.join(span, sink, (next) => ends.push(Effect.runSyncExit(next)))
    const sets = () => frames.flatMap((frame) => Result.getOrThrow(ChangeFrame.decode(frame)))
    return { ends, first, frames, leave, sets, span }
  }
  const run = (count = Number.POSITIVE_INFINITY) => {
    for (let done = 0; done < count && work.length > 0; done++) work.shift()!()
  }
  return { counts, feed, join, revisionsIn, run, write }
}

describe("the watchers of one key range", () => {
  it("share one read and one encoded message for a change, and are notified over several event loop turns", () => {
    const { counts, join, run, write } = makeNode()
    const between: Span.Span = { _tag: "Between", from: Buffer.from("a"), until: Buffer.from("b") }
    const all = Array.from({ length: 1_000 }, (_, at) => join(at % 2 === 0 ? spanOf("a") : between))
    const other = join(spanOf("b"))
    write("a1")
    run(1)
    expect(all.at(-1)!.frames).toEqual([])
    run()
    expect(counts.reads).toBe(1)
    expect(all.every(({ frames }) => frames.length === 1 && frames[0] === all[0]!.frames[0])).toBe(
      true
    )
    expect(other.frames).toEqual([])
  })

  it("get a progress mark when only other keys change, and end with the revision to resume from when the node's change feed restarts", () => {
    const { feed, join, run, write } = makeNode()
    const watcher = join(spanOf("a"))
    write("b", 4)
    expect(watcher.sets()).toEqual([{ revision: 1, changes: [] }])
    feed.restart(9 as Revision)
    run()
    expect(watcher.ends).toEqual([Exit.succeed(2)])
  })

  it("end with a defect if their callback throws, which affects neither the write nor watchers of another range", () => {
    const { join, write } = makeNode()
    const defect = new Error("a bug")
    const broken = join(spanOf("a"), () => {
      throw defect
    })
    const other = join(spanOf(""))
    write("a1")
    expect(broken.ends).toEqual([Exit.die(defect)])
    expect(other.sets()).toMatchObject([{ revision: 1 }])
  })

  it.each([1, 2, 3, 4, 5])(
    "get each change once and in order until they stop watching, with seed %i",
    (seed) => {
      const { below } = seededNumbers(seed)
      const { join, revisionsIn, run, write } = makeNode()
      const prefixes = ["a", "b", "ab", ""]
      const watchers: Array<ReturnType<typeof join>> = []
      const gone = new Map<unknown, number>()
      for (let step = 0; step < 150; step++) {
        const span = spanOf(prefixes[below(4)]!)
        for (let count = below(10) === 0 ? 300 : below(2); count > 0; count--) {
          watchers.push(join(span, () => below(200) > 0))
        }
        write(`${prefixes[below(4)]}x`)
        const leaver = watchers[below(watchers.length + 1)]
        leaver?.leave()
        if (leaver !== undefined) gone.set(leaver, leaver.frames.length + leaver.ends.length)
        run(below(4))
      }
      run()
      for (const watcher of watchers) {
        const { ends, first, frames, sets, span } = watcher
        const received = sets().flatMap(({ changes, revision }) =>
          changes.length > 0 ? [revision] : []
        )
        const [next, ...more] = ends.map((end) => Effect.runSync(end))
        const due = revisionsIn(span, first, next)
        expect([received, more]).toEqual([
          gone.has(watcher) ? due.slice(0, received.length) : due,
          []
        ])
        if (gone.has(watcher)) expect(frames.length + ends.length).toBe(gone.get(watcher))
      }
    }
  )
})
