/**
 * SPEC §9: a leader's requests are applied in the order of their arrival, and none is answered twice. A
 * request is answered as its entry is applied, so the answers show the order of the log.
 */
import * as Result from "effect/Result"
import { GroupCommit } from "../../../src/domain/replication/engine/GroupCommit.ts"
import type { AdmittedRequest, Answered } from "../../../src/layers/store/ProposalIntake.ts"
import type { Findings } from "../Findings.ts"
import { patched } from "../PlantedServices.ts"

type Queue = GroupCommit<AdmittedRequest>

/** Checks the queue of every node while `run` runs. It adds no Effect, so it changes no schedule. */
export function during<A>(findings: Findings, run: () => A): A {
  const lastApplied = new WeakMap<Queue, number>()
  let arrivalCount = 0
  const observe = (queue: Queue, { resume }: AdmittedRequest) => {
    const number = ++arrivalCount
    let isAnswered = false
    return (answer: Answered): void => {
      findings.expect(!isAnswered, "order", () => `request ${number} is answered twice`)
      isAnswered = true
      if (Result.isSuccess(answer)) {
        const last = lastApplied.get(queue) ?? 0
        findings.expect(last < number, "order", () => `request ${number} is applied after ${last}`)
        lastApplied.set(queue, number)
      }
      resume(answer)
    }
  }
  return patched<Queue["add"]>(
    GroupCommit,
    "add",
    (add) =>
      function (this: Queue, request) {
        add.call(this, Object.assign(request, { resume: observe(this, request) }))
      }
  ).during(run)
}
