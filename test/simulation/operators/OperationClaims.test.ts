/** The simulated operators leave no administrative operation unchecked (SPEC §19). */
import { expect, it } from "vitest"
import * as Operations from "../../../src/domain/server/api/Operations.ts"
import { claims } from "./OperationClaims.ts"

it("the simulator checks the result of every administrative operation that changes something", () => {
  const changing = Operations.clientTags.filter((tag) => {
    const { repeat, role } = Operations.operations[tag]
    return (role === "admin" || role === "operator") && repeat !== "always"
  })
  expect(Object.keys(claims).toSorted()).toEqual(changing.toSorted())
})
