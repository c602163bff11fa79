/** SPEC §27: the closing check passes only on evidence from every member. */
import { expect, it } from "vitest"
import * as PurgeCheck from "../../../src/layers/procedures/PurgeCheck.ts"

const oldest = { logIndex: 10, stateIndex: 9, historyRevision: 6 }
const clean = { oldest, remains: [] }
const problemsOf = (audit: object | undefined, isConfirmed = true): ReadonlyArray<string> =>
  PurgeCheck.problemsOf(
    {
      isConfirmed,
      members: [
        { nodeName: "n1", audit: clean },
        { nodeName: "n2", role: "learner", audit }
      ]
    } as never,
    { revision: 5, endedIndex: 9 } as never
  )

it("the final check of a purge passes if no member keeps data from before the purge, but fails if the member list is unconfirmed", () => {
  expect(problemsOf(clean)).toEqual([])
  expect(problemsOf(clean, false)).toHaveLength(1)
})

it.for<[string, object | undefined]>([
  ["does not answer", undefined],
  ["has not applied", { remains: [] }],
  ["still has its old log", { ...clean, oldest: { ...oldest, logIndex: 9 } }],
  ["still has its old state", { ...clean, oldest: { ...oldest, stateIndex: 8 } }],
  ["still has revision 5", { ...clean, oldest: { ...oldest, historyRevision: 5 } }],
  ["has state/damaged", { oldest, remains: [{ kind: "otherState", path: "state/damaged" }] }]
])(
  "the final check of a purge reports a learner that may still hold purged data, with the problem: %s",
  ([text, audit]) => {
    expect(problemsOf(audit)).toEqual([expect.stringContaining(`n2 ${text}`)])
  }
)
