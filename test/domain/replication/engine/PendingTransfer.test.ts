import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import type { MemberId } from "../../../../src/domain/Ids.ts"
import { PendingTransfer } from "../../../../src/domain/replication/engine/PendingTransfer.ts"

const member = (id: number) => id as MemberId

function begun() {
  const told: Array<string> = []
  const transfer = new PendingTransfer()
  transfer.begin(member(2), {
    ticksMax: 2,
    answer: (answer) => {
      if (Result.isSuccess(answer)) told.push("done")
      else told.push("reason" in answer.failure ? answer.failure.reason : "")
    }
  })
  return { told, transfer }
}

describe("a transfer of the leadership (SPEC §15)", () => {
  it("reports success once, when the target member has become the leader", () => {
    const { told, transfer } = begun()
    transfer.leaderIs(undefined)
    expect(told).toEqual([])
    transfer.leaderIs(member(2))
    transfer.leaderIs(member(2))
    expect(told).toEqual(["done"])
    expect(transfer.isPending).toBe(false)
  })

  it("fails if a member other than the target becomes the leader, if it times out, or if the node stops", () => {
    const another = begun()
    another.transfer.leaderIs(member(3))
    expect(another.told).toEqual(["anotherLeads"])
    const late = begun()
    late.transfer.tick()
    expect(late.told).toEqual([])
    late.transfer.tick()
    late.transfer.tick()
    expect(late.told).toEqual(["timedOut"])
    const stopped = begun()
    stopped.transfer.stopped("because")
    expect(stopped.told).toEqual(["because"])
  })
})
