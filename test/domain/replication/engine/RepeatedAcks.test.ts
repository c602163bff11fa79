import { describe, expect, it } from "vitest"
import type { LogIndex } from "../../../../src/domain/Ids.ts"
import { RepeatedAcks } from "../../../../src/domain/replication/engine/RepeatedAcks.ts"
import type { Message } from "../../../../src/domain/replication/raft/Message.ts"

const ack = (index: number, term = 1, rejectionHint?: object) =>
  ({ _tag: "AppendResponse", from: 2, to: 1, term, index, rejectionHint }) as Message

/** Passes each message in a Ready of its own, and returns how many were sent each time. */
function sentOf(...steps: ReadonlyArray<readonly [Message, number]>): ReadonlyArray<number> {
  const acks = new RepeatedAcks()
  return steps.map(([message, commit]) => acks.filter([message], commit as LogIndex).length)
}

describe("RepeatedAcks", () => {
  it("leaves out the answer to a new commit index", () => {
    expect(sentOf([ack(5), 4], [ack(5), 5], [ack(6), 5])).toEqual([1, 0, 1])
  })

  it("repeats an acknowledgement for a leader that asks again", () => {
    expect(sentOf([ack(5), 4], [ack(5), 5], [ack(5), 5])).toEqual([1, 0, 1])
  })

  it("answers the leader of a new term", () => {
    expect(sentOf([ack(5), 4], [ack(5, 2), 5])).toEqual([1, 1])
  })

  it("answers another member", () => {
    expect(sentOf([ack(5), 4], [{ ...ack(5), to: 3 } as Message, 5])).toEqual([1, 1])
  })

  it("sends a rejection, and the acknowledgement after it", () => {
    const rejection = ack(5, 1, { term: 1, index: 4 })
    expect(sentOf([ack(5), 3], [rejection, 4], [ack(5), 5])).toEqual([1, 1, 1])
  })
})
