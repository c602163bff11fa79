/** The log names the subject of an administrative request, and says whether anything changed. */
import * as Exit from "effect/Exit"
import { expect, it } from "vitest"
import type { NodeName } from "../../../../src/domain/Ids.ts"
import { LastVoter } from "../../../../src/domain/membership/members/Errors.ts"
import * as AdminEventFields from "../../../../src/layers/server/rpc/AdminEventFields.ts"

it("the event logged for an administrative request names the affected member, client, KEK slot or DEK, and no other field of the request", () => {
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

it("the event logged for an administrative request says whether the change was made, had already been made, or was refused", () => {
  const reports = [
    Exit.succeed(undefined),
    Exit.succeed({ id: 3, wasAlready: false }),
    Exit.succeed({ level: 10, wasAlreadyActive: true }),
    Exit.fail(new LastVoter({ nodeName: "n1" as NodeName })),
    Exit.die("a bug")
  ].map(AdminEventFields.outcomeOf)
  expect(reports).toEqual(["done", "done", "was so already", "LastVoter", "not answered"])
})
