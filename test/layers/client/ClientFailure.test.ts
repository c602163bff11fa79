/** A failure in transit is reported accurately: either nothing was applied, or the outcome is unknown. */
import { describe, expect, it } from "vitest"
import {
  LeaderLost,
  ProposalTimedOut,
  SpaceLow
} from "../../../src/domain/replication/engine/Errors.ts"
import * as Errors from "../../../src/domain/server/api/Errors.ts"
import * as FailureMeaning from "../../../src/domain/server/api/FailureMeaning.ts"
import * as ClientFailure from "../../../src/layers/client/ClientFailure.ts"

const at = { endpoint: "127.0.0.1:1", cause: "it was cut" }
const ofTheWay = [
  new Errors.EndpointUnreachable(at),
  new Errors.ConnectionLost(at),
  new Errors.RequestDied(at),
  new Errors.WriteOutcomeUnknown({ afterMillis: 5, cause: "it was cut" })
]

describe("a connection failure, as a client reports it", () => {
  it("keeps its cause for a write, and still says whether that write may have been applied", () => {
    for (const failure of ofTheWay) {
      const reported = ClientFailure.ofWrite(failure)
      expect(FailureMeaning.of(reported).write).toBe(FailureMeaning.of(failure).write)
      expect(reported.message).toContain("it was cut")
    }
  })

  it("becomes NotLeader for a read", () => {
    for (const failure of ofTheWay) expect(ClientFailure.ofQuestion(failure)._tag).toBe("NotLeader")
  })

  it("gives a read no advice about a write", () => {
    const { message } = ClientFailure.ofQuestion(new Errors.ConnectionLost(at))
    expect(message).toContain("ended before the response arrived")
    expect(message).not.toContain("may or may not")
  })

  it("keeps the message of EndpointUnreachable, instead of saying that the unreachable node is not the leader", () => {
    const failure = new Errors.EndpointUnreachable(at)
    expect(ClientFailure.ofWrite(failure).message).toBe(failure.message)
    expect(ClientFailure.ofQuestion(failure).message).toBe(failure.message)
  })

  it("is shortened by `causeOf` to its cause, without the advice to the user, so that another error can quote it", () => {
    const failures = [
      new Errors.ConnectionLost({ endpoint: "/a; b/SOCKET", cause: "cut" }),
      new Errors.WriteOutcomeUnknown({ afterMillis: 5, cause: "cut" }),
      new ProposalTimedOut({ timeoutMillis: 5 }),
      new LeaderLost({ leader: 0, cause: "cut" }),
      new Errors.RequestDied(at)
    ]
    expect(failures.map(ClientFailure.causeOf)).toEqual([
      "the connection to /a; b/SOCKET ended before the response arrived (cut)",
      "no answer in 5 ms (cut)",
      "no answer within 5 ms",
      "the request was sent and no answer came (cut)",
      "the node at 127.0.0.1:1 could not process the request (it was cut); see the node's log"
    ])
  })

  it("is not confused with an error that the node returned, such as SpaceLow, which reaches the caller unchanged", () => {
    const refusal = new SpaceLow({ freeBytes: 1, freeBytesMin: 2 })
    expect(ClientFailure.ofWrite(refusal)).toBe(refusal)
    expect(ClientFailure.ofQuestion(refusal)).toBe(refusal)
  })
})
