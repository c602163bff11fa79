/** The log names the subject of an administrative request, and says whether anything changed. */
import * as Exit from "effect/Exit"
import { expect, it } from "vitest"
import type { NodeName } from "../../../src/domain/Ids.ts"
import { LastVoter } from "../../../src/domain/members/Errors.ts"
import * as AdminEventFields from "../../../src/layers/rpc/AdminEventFields.ts"

it("an admin event names only the member, client or key of its request", () => {
  const reports = [
    { nodeName: "n4", address: "h:1" },
    { name: "app", pin: "ab" },
    { slot: { name: "paper", publicKey: "secret" } },
    { names: ["old", "older"] },
    { purpose: "raft", replaces: 7 },
    { keyId: 7 },
    { again: true },
    undefined
  ].map(AdminEventFields.subjectOf)
  expect(reports).toEqual(["n4", "app", "paper", "old,older", "raft", "7", undefined, undefined])
})

it("an admin event distinguishes a change that is done, already done or refused", () => {
  const reports = [
    Exit.succeed(undefined),
    Exit.succeed({ id: 3, wasAlready: false }),
    Exit.succeed({ level: 10, wasAlreadyActive: true }),
    Exit.fail(new LastVoter({ nodeName: "n1" as NodeName })),
    Exit.die("a bug")
  ].map(AdminEventFields.outcomeOf)
  expect(reports).toEqual(["done", "done", "was so already", "LastVoter", "not answered"])
})
