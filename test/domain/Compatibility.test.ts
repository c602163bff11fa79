/** SPEC §9: which nodes are too old. */
import { expect, it } from "@effect/vitest"
import * as Compatibility from "../../src/domain/Compatibility.ts"
import { version } from "../../src/domain/Version.ts"

it.each(["0.1.0", "1.0.0", "1.2.0", "1.9.0+12", "1.13.0", "1.13.0+12.0123456789abcdef", "1.100.0"])(
  "a node of version %s is too old",
  (softwareVersion) => expect(Compatibility.isTooOld({ softwareVersion })).toBe(true)
)

it.each([version, "2.0.0", "2.0.0+12", "2.1.0", "3.0.0", "3.0.0+13", "10.0.0-rc.1"])(
  "a node of version %s is not too old",
  (softwareVersion) => expect(Compatibility.isTooOld({ softwareVersion })).toBe(false)
)

it("a response needs a protocol number, which is 1 in release 2.0.0", () => {
  const { announcement } = Compatibility
  const responses = [{}, { protocol: 1 }, announcement, { protocol: announcement.protocol + 1 }]
  expect(responses.map(Compatibility.isTooOld)).toEqual([true, false, false, false])
})
