/** SPEC §9: which nodes are too old. */
import { expect, it } from "@effect/vitest"
import * as Compatibility from "../../src/domain/Compatibility.ts"
import { version } from "../../src/domain/Version.ts"

it.each(["0.1.0", "1.0.0", "1.2.0", "1.9.0+12", "1.12.0+12.0123456789abcdef", "1.12.9"])(
  "a node of version %s is too old",
  (softwareVersion) => expect(Compatibility.isTooOld({ softwareVersion })).toBe(true)
)

it.each([version, "1.13.0+12", "1.13.1", "1.100.0", "2.0.0", "10.0.0-rc.1"])(
  "a node of version %s is not too old",
  (softwareVersion) => expect(Compatibility.isTooOld({ softwareVersion })).toBe(false)
)

it("a response needs a protocol number, or the offer that 1.13.0 added", () => {
  const { protocol, keepsOrder, ...earlierOffers } = Compatibility.announcement
  const responses = [{}, earlierOffers, { keepsOrder }, { protocol }, { protocol: protocol + 1 }]
  expect(responses.map(Compatibility.isTooOld)).toEqual([true, true, false, false, false])
})
