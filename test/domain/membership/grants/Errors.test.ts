/** An error of access control gives advice that its reader can follow. */
import { expect, it } from "@effect/vitest"
import { AccessDenied, AccessRefused } from "../../../../src/domain/membership/grants/Errors.ts"

it.each([false, true])(
  "a client with several prefixes is sent to an administrator (read-only key: %s)",
  (isReadOnly) => {
    const fields = { name: "billing", missing: "billing/", otherPrefixCount: 1, isReadOnly }
    const { message } = new AccessDenied({ reason: "prefix", ...fields })
    expect(message).toContain("ask an administrator")
  }
)

it("a name that is taken leads to `access change`", () => {
  expect(new AccessRefused({ reason: "nameTaken" }).message).toContain("sealog access change")
})
