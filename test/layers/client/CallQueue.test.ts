/** Checks a client's queue of waiting calls against a plain list. */
import { describe, expect, it } from "vitest"
import * as KvFrame from "../../../src/domain/server/api/KvFrame.ts"
import { bounds, CallQueue } from "../../../src/layers/client/CallQueue.ts"

const call = (name: string, { bytes = 1, resultBytes = 0 } = {}) => ({ name, bytes, resultBytes })
const namesOf = (frame: ReadonlyArray<{ readonly name: string }>) =>
  frame.map(({ name }) => name).join("")

describe("the queue of a client's calls", () => {
  it("returns batches of calls in order, with retried calls first", () => {
    const queue = new CallQueue<ReturnType<typeof call>>()
    const [a, b, c] = [call("a"), call("b"), call("c")]
    for (const each of [a, b, c]) queue.add(each)
    expect(namesOf(queue.takeFrame(({ name }) => name !== "c"))).toBe("ab")
    queue.addAgain(b)
    expect(namesOf(queue.takeFrame())).toBe("bc")
    expect(queue.takeFrame()).toEqual([])
    expect([queue.count, queue.bytes]).toEqual([0, 0])
  })

  it("limits each batch of calls by count, by bytes and by the bytes of possible results", () => {
    const queue = new CallQueue<ReturnType<typeof call>>()
    for (let at = 0; at <= KvFrame.countMax; at++) queue.add(call("x"))
    expect(queue.takeFrame()).toHaveLength(KvFrame.countMax)
    queue.add(call("l", { bytes: KvFrame.contentBytesMax }))
    for (const name of "RsT")
      queue.add(call(name, { resultBytes: name === "s" ? 0 : KvFrame.resultBytesMax }))
    queue.add(call("m", { bytes: KvFrame.contentBytesMax }))
    const take = () => queue.takeFrame(undefined, ({ resultBytes }) => resultBytes)
    const frames = Array.from({ length: 6 }, () => namesOf(take()))
    expect(frames).toEqual(["x", "l", "Rs", "T", "m", ""])
  })

  it("limits the count and bytes of waiting calls, admits an oversized call only when empty, and has space again after a call is withdrawn", () => {
    const queue = new CallQueue<ReturnType<typeof call>>()
    expect(queue.hasRoomFor(2 * bounds.bytes)).toBe(true)
    const large = call("l", { bytes: bounds.bytes })
    queue.add(large)
    expect(queue.hasRoomFor(1)).toBe(false)
    expect(queue.withdraw(large)).toBe(true)
    expect(queue.withdraw(large)).toBe(false)
    for (let at = 0; at < bounds.count; at++) queue.add(call("x", { bytes: 0 }))
    expect(queue.hasRoomFor(0)).toBe(false)
    expect(queue.clear()).toHaveLength(bounds.count)
    expect(queue.hasRoomFor(1)).toBe(true)
  })
})
