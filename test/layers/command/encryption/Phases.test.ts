/** SPEC §14: a dry run of the cutover is shown as accepted only if no member refuses. */
import { expect, it } from "vitest"
import * as Phases from "../../../../src/layers/command/encryption/Phases.ts"

const capable = { nodeName: "n1", softwareVersion: "1.0.0" }
const refusing = { nodeName: "n2", reason: { _tag: "ProofWrong", keyIds: [7] } }
const rehearse = (...nodes: ReadonlyArray<object>) => Phases.rehearsal({ nodes } as never)

it("one refusing member fails a dry run of the cutover", () => {
  expect(rehearse(capable)).toMatchObject({ failure: undefined, json: { accepted: true } })
  expect(rehearse(capable, refusing)).toMatchObject({
    failure: { message: expect.stringContaining("n2") },
    json: { accepted: false, nodes: [{ answer: "ok" }, { answer: "ProofWrong" }] }
  })
})

it("a dry run lists the steps that replace a member with wrong keys, in their safe order", () => {
  expect(rehearse(capable, refusing).text).toMatch(
    /^n2 .*`sealog member remove NAME`, and only if that succeeds, stop it.*member invite.* empty .*--join/m
  )
})
