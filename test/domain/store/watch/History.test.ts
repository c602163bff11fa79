/** SPEC §22: compares the retained changes with a list of all changes ever made. */

import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import type { GroupId, LogIndex, Revision } from "../../../../src/domain/Ids.ts"
import * as Value from "../../../../src/domain/store/kv/Value.ts"
import * as History from "../../../../src/domain/store/watch/History.ts"
import * as HistoryRecord from "../../../../src/domain/store/watch/HistoryRecord.ts"
import * as Awkward from "../../../support/AwkwardData.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import { type Step, watchedStore } from "./WatchedStore.ts"

const costOf = (rows: ReadonlyArray<{ readonly key: Uint8Array; readonly value: Uint8Array }>) =>
  rows.reduce((sum, row) => sum + HistoryRecord.costOf(HistoryRecord.keyOf(row), row.value), 0)

describe("the history of changes for watchers (SPEC §22)", () => {
  it("stays within its byte limit by dropping the oldest revisions whole, and keeps every later change", () => {
    const numbers = seededNumbers(41)
    for (const isSealed of [false, true]) {
      const [bytesMax, keys] = [20_000, Awkward.keys(numbers, 12)]
      const watched = watchedStore({ bytesMax, isSealed })
      const liveKeys = new Set<string>()
      let forgotten = 0
      for (let round = 0; round < 600; round++) {
        const steps = Array.from({ length: 1 + numbers.below(4) }, (): Step => {
          const key = Awkward.pick(numbers, keys)
          if (liveKeys.has(key) && numbers.below(4) === 0) return [key, undefined]
          liveKeys.add(key)
          return [key, "v".repeat(numbers.below(60))]
        })
        // A key that one step removes can be put by the next, and counts once.
        const last = new Map(steps)
        for (const [key, value] of last) if (value === undefined) liveKeys.delete(key)
        watched.request(steps)
        const { bytes, since } = watched.state.history!
        const { history } = watched.contents()
        expect(bytes).toBe(costOf(history))
        expect(bytes).toBeLessThanOrEqual(bytesMax)
        expect(history.every((row) => HistoryRecord.revisionOf(row) >= since)).toBe(true)
        forgotten = since - 1
        const { found } = watched.read(since)
        expect(found).toEqual(watched.told.filter(({ revision }) => revision >= since))
      }
      expect(forgotten).toBeGreaterThan(300)
    }
  })

  it.for([20, 1_024, 20_000])(
    "drops exactly the rows that the rule of 1.8.0 names, and reads few others, with values of about %i bytes",
    (valueBytes) => {
      const [bytesMax, targetBytes] = [2 ** 20, 2 ** 20 - 2 ** 18]
      const numbers = seededNumbers(valueBytes)
      const watched = watchedStore({ bytesMax })
      const revisions: Array<{ bytes: number; rowCount: number }> = []
      let [bytes, droppedCount, oldest] = [0, 0, 0]
      while (oldest <= revisions.length / 4) {
        const steps = Array.from(
          { length: 1 + numbers.below(Math.ceil(2_000 / valueBytes)) },
          (_, at) => [`k${at}`, "v".repeat(valueBytes + numbers.below(valueBytes))] as const
        )
        watched.request(steps)
        const cost = steps.reduce((sum, [key, value]) => sum + key.length + value.length + 48, 0)
        revisions.push({ bytes: cost, rowCount: steps.length })
        bytes += cost
        const rowsUntil = bytes > bytesMax ? droppedCount + 2_048 : 0
        for (; bytes > targetBytes && droppedCount < rowsUntil; oldest++) {
          bytes -= revisions[oldest]!.bytes
          droppedCount += revisions[oldest]!.rowCount
        }
        expect(watched.state.history).toMatchObject({
          bytes,
          oldest: oldest + 1,
          since: oldest + 1
        })
      }
      expect(watched.contents().history.map(HistoryRecord.revisionOf)).toEqual(
        revisions.flatMap(({ rowCount }, at) => Array(at < oldest ? 0 : rowCount).fill(at + 1))
      )
      expect(watched.trimmed.readCount).toBeLessThan(1.2 * droppedCount)
    }
  )

  it("keeps all changes of the newest request, even if they exceed its byte limit", () => {
    const watched = watchedStore({ bytesMax: 100 })
    watched.request([["a", "x"]])
    watched.request([
      ["b", "y".repeat(500)],
      ["c", "z".repeat(500)]
    ])
    expect(watched.state.history?.since).toBe(2)
    expect(watched.read(2).found[0]?.changes).toHaveLength(2)
  })

  it("counts the same size for a sealed and a plaintext value, so that all replicas trim alike", () => {
    const header = { revision: 3 as Revision, createRevision: 1 as Revision }
    const key = Buffer.from("k")
    const plain = Value.encode({ ...header, isSealed: false, bytes: Buffer.alloc(10) })
    const sealed = Value.encode({ ...header, isSealed: true, bytes: Buffer.alloc(10 + 34) })
    expect(HistoryRecord.costOf(key, sealed)).toBe(HistoryRecord.costOf(key, plain))
  })

  it("is deleted gradually when turned off, and restarts at the next revision when turned on", () => {
    const watched = watchedStore({ bytesMax: 10_000_000 })
    const at = (revision: number) => ({ index: 9 as LogIndex, revision: revision as Revision })
    for (let round = 0; round < 5_000; round++) watched.request([[`k${round}`, "v"]])
    watched.state.history = History.kept(watched.state.history, { bytesMax: 0 }, at(5_000))
    watched.request([["gap", "v"]])
    const remainingRows = watched.contents().history.length
    expect(remainingRows, "one entry forgets no more than it can in its turn").toBeGreaterThan(
      2_000
    )
    expect(remainingRows).toBeLessThan(5_000)
    const bytesMax = 10_000_000
    watched.state.history = History.kept(watched.state.history, { bytesMax }, at(5_001))
    expect(watched.state.history.since).toBe(5_002)
    for (let round = 0; round < 5; round++) watched.request([["new", `${round}`]])
    expect(watched.contents().history).toHaveLength(5)
    expect(watched.state.history.bytes).toBe(costOf(watched.contents().history))
    expect(watched.read(5_002).found).toEqual(watched.told.slice(-5))
  })
})

describe("the metadata record and the row keys of the watch history", () => {
  const groupId = 0 as GroupId
  const history = {
    ...{ oldest: 3 as Revision, since: 5 as Revision },
    ...{ bytes: 70, bytesMax: 900, askedIndex: 11 as LogIndex }
  }

  it("encode to the expected fixed bytes and decode again, and the record fails to decode if any bit is flipped", () => {
    const record = HistoryRecord.encode(groupId, history)
    expect(record.toString("hex", 0, 41)).toBe(
      "01" +
        "0000000000000003" +
        "0000000000000005" +
        "0000000000000046" +
        "0000000000000384" +
        "000000000000000b"
    )
    expect(HistoryRecord.decode(groupId, record)).toEqual(Result.succeed(history))
    for (let bit = 0; bit < 8 * record.length; bit++) {
      const changed = Buffer.from(record)
      changed[bit >> 3]! ^= 1 << (bit & 7)
      expect(Result.isFailure(HistoryRecord.decode(groupId, changed))).toBe(true)
    }
    const key = HistoryRecord.rowKeyOf((2 ** 33) as Revision, Buffer.from("key"))
    expect(key.toString("hex")).toBe(`0000000200000000${Buffer.from("key").toString("hex")}`)
    expect(HistoryRecord.revisionOf({ key })).toBe(2 ** 33)
    expect(Buffer.from(HistoryRecord.keyOf({ key })).toString()).toBe("key")
  })
})
