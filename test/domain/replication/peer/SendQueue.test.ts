import { describe, expect, it } from "vitest"
import { entryDataBytesMax, kibibyte, mebibyte } from "../../../../src/domain/Limits.ts"
import * as PeerMessages from "../../../../src/domain/replication/peer/PeerMessages.ts"
import { SendQueue, windowBytesOf } from "../../../../src/domain/replication/peer/SendQueue.ts"
import * as Entry from "../../../../src/domain/replication/raft/Entry.ts"
import type { Append } from "../../../../src/domain/replication/raft/Message.ts"
import { numbered } from "../../../contracts/Transport.ts"
import { at, entry } from "../raft/support/Fixture.ts"

const size = PeerMessages.bytesOf(numbered(1, 2, 0))
const queueOf = (limits: Partial<ConstructorParameters<typeof SendQueue>[0]> = {}) =>
  new SendQueue({ countMax: 10, bytesMax: 10 * size, frameBytesMax: 4 * size, ...limits })

const fill = (queue: SendQueue, count: number) => {
  for (let number = 0; number < count; number++) queue.add(numbered(1, 2, number))
}
const appendOf = (bytes: number): Append => ({
  ...numbered(1, 2, 0),
  _tag: "Append",
  previous: at(0, 0),
  entries: [{ ...entry(1, 1), data: new Uint8Array(bytes) }]
})
const numbersOf = (messages: ReturnType<SendQueue["takeFrame"]>) =>
  messages.map((message) => message._tag === "Heartbeat" && message.readPosition)

describe("the send queue of a peer", () => {
  it("sends messages in order, in frames of a bounded size", () => {
    const queue = queueOf()
    fill(queue, 6)
    expect(numbersOf(queue.takeFrame())).toEqual([0, 1, 2, 3])
    expect(numbersOf(queue.takeFrame())).toEqual([4, 5])
    expect([queue.takeFrame(), queue.bytes, queue.isEmpty]).toEqual([[], 0, true])
  })

  it("drops and counts new messages once it reaches its count or byte limit", () => {
    for (const queue of [queueOf({ countMax: 3 }), queueOf({ bytesMax: 3 * size })]) {
      fill(queue, 8)
      expect(queue.dropped).toBe(5)
      expect(numbersOf(queue.takeFrame())).toEqual([0, 1, 2])
    }
  })

  it("accepts a message above its byte limits if it is empty, and sends that message in its own frame", () => {
    const queue = queueOf({ bytesMax: 1, frameBytesMax: 1 })
    fill(queue, 2)
    expect(queue.dropped).toBe(1)
    expect(numbersOf(queue.takeFrame())).toEqual([0])
  })

  it("keeps only the newest heartbeat of a term, in the place of the oldest", () => {
    const queue = queueOf({ frameBytesMax: 1 })
    const beat = (readPosition: number) => ({ ...numbered(1, 2, 0), readPosition })
    for (const message of [appendOf(1), beat(1), appendOf(1), beat(2)]) queue.add(message)
    queue.takeFrame()
    queue.add(beat(3))
    expect(numbersOf(queue.takeFrame())).toEqual([3])
    queue.add(beat(4))
    expect(numbersOf([...queue.takeFrame(), ...queue.takeFrame()])).toEqual([false, 4])
    expect([queue.bytes, queue.dropped]).toEqual([0, 0])
  })

  it("accepts entries although small messages have reached its count limit", () => {
    const queue = queueOf({ countMax: 3 })
    fill(queue, 3)
    queue.add(appendOf(1))
    expect(queue.dropped).toBe(0)
  })

  it.for([64 * kibibyte, mebibyte, 16 * mebibyte])(
    "of %d bytes holds a full window of appends, also if the last has the largest size",
    (bytesMax) => {
      const queue = queueOf({ bytesMax })
      queue.add(numbered(1, 2, 0))
      queue.add(appendOf(windowBytesOf(bytesMax) - Entry.overheadBytes - 1))
      queue.add(appendOf(entryDataBytesMax))
      expect(queue.dropped).toBe(0)
    }
  )

  it("discards all its messages when it is cleared, and counts them as dropped", () => {
    const queue = queueOf()
    fill(queue, 4)
    queue.clear()
    expect([queue.isEmpty, queue.bytes, queue.dropped]).toEqual([true, 0, 4])
  })
})
