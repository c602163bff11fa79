/** This is the only rule that depends on another member's version. */
import { expect, it } from "vitest"
import { isUnderstoodBy } from "../../../src/domain/capability/SourceProbe.ts"

it("every release from 1.1.0 on understands the probe, also with two digits in its version", () => {
  const later = ["1.1.0", "1.9.0", "1.10.0", "10.0.0"]
  expect(["0.9.0", "1.0.0", ...later].filter(isUnderstoodBy)).toEqual(later)
})
