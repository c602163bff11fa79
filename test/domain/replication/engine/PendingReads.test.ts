import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import type { LogIndex } from "../../../../src/domain/Ids.ts"
import { LeaderNotReady } from "../../../../src/domain/replication/engine/Errors.ts"
import { PendingReads } from "../../../../src/domain/replication/engine/PendingReads.ts"

const at = (index: number) => index as LogIndex

function collect(options: { readonly countMax?: number; readonly firstRequestId?: bigint } = {}) {
  const told: Array<string> = []
  const sent: Array<bigint> = []
  const reads = new PendingReads({
    firstRequestId: options.firstRequestId ?? 7n,
    countMax: options.countMax ?? 10,
    confirmTicksMax: 3,
    applyTicksMax: 5
  })
  const ask = (name: string) =>
    reads.ask((answer) =>
      told.push(
        Result.isSuccess(answer)
          ? `${name} at ${answer.success}`
          : `${name} ${answer.failure._tag}${"leader" in answer.failure ? ` ${answer.failure.leader}` : ""}`
      )
    )
  const request = () => reads.request((requestId) => sent.push(requestId) > 0)
  const tick = () => reads.tick((requestId) => sent.push(requestId))
  return { reads, told, sent, ask, request, tick }
}

describe("pending linearizable reads (SPEC §9)", () => {
  it("share one read index request if they arrive together, and are served once that index is applied", () => {
    const { ask, reads, request, sent, told } = collect()
    ask("a")
    ask("b")
    request()
    expect(sent).toEqual([7n])
    reads.applied(at(9))
    expect(told, "nothing is served before a leader has answered").toEqual([])
    reads.confirmed(7n, at(9))
    reads.applied(at(8))
    expect(told).toEqual([])
    reads.applied(at(9))
    reads.applied(at(10))
    expect(told).toEqual(["a at 9", "b at 9"])
    expect(reads.count).toBe(0)
  })

  it("are not served by the answer to a read index request that was sent before they arrived", () => {
    const { ask, reads, request, told } = collect()
    ask("a")
    request()
    ask("b")
    request()
    reads.confirmed(7n, at(5))
    reads.confirmed(7n, at(5))
    reads.applied(at(9))
    expect(told).toEqual(["a at 5"])
    reads.confirmed(8n, at(6))
    reads.applied(at(9))
    expect(told).toEqual(["a at 5", "b at 6"])
  })

  it("fail with NotLeader when the leader changes, unless their read index is already confirmed", () => {
    const { ask, reads, request, told } = collect()
    ask("confirmed")
    request()
    reads.confirmed(7n, at(5))
    ask("unconfirmed")
    request()
    ask("not asked yet")
    reads.leaderChanged()
    expect(told).toEqual(["unconfirmed NotLeader undefined"])
    reads.confirmed(8n, at(5))
    reads.applied(at(5))
    expect(told).toEqual(["unconfirmed NotLeader undefined", "confirmed at 5"])
    expect(reads.isAsked).toBe(true)
  })

  it("fail with NotLeader if their read index is not confirmed or not applied in time", () => {
    const { ask, reads, request, told, tick } = collect()
    ask("lost")
    request()
    tick()
    ask("confirmed")
    request()
    reads.confirmed(8n, at(5))
    tick()
    expect(told).toEqual([])
    tick()
    expect(told).toEqual(["lost NotLeader undefined"])
    tick()
    tick()
    expect(told).toHaveLength(1)
    tick()
    expect(told).toEqual(["lost NotLeader undefined", "confirmed NotLeader undefined"])
    expect(reads.count).toBe(0)
  })

  it("resend an unanswered read index request before they time out", () => {
    const { ask, reads, request, sent, tick, told } = collect()
    ask("a")
    request()
    tick()
    expect(sent).toEqual([7n, 7n])
    reads.confirmed(7n, at(5))
    reads.confirmed(7n, at(6))
    tick()
    reads.applied(at(5))
    expect(sent).toEqual([7n, 7n])
    expect(told).toEqual(["a at 5"])
  })

  it("fail if no leader is ready, if too many reads are pending, or if the node stops", () => {
    const { ask, reads, request, told } = collect({ countMax: 2 })
    ask("a")
    reads.request(() => false)
    ask("b")
    reads.refuse(new LeaderNotReady({ awaits: "noop" }))
    ask("c")
    request()
    ask("d")
    ask("e")
    reads.stopped("because")
    expect(told).toEqual([
      "a NotLeader undefined",
      "b LeaderNotReady",
      "e TooManyProposals",
      "c NodeStopped",
      "d NodeStopped"
    ])
    expect(reads.count).toBe(0)
  })

  it("get read index request ids that wrap around to 0 after the largest 64-bit number", () => {
    const { ask, request, sent } = collect({ firstRequestId: 2n ** 64n - 1n })
    ask("a")
    request()
    ask("b")
    request()
    expect(sent).toEqual([2n ** 64n - 1n, 0n])
  })
})
