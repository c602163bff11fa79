/** What is looked at on the command line before it is parsed. */
import { assert, describe, it } from "@effect/vitest"
import * as CommandArguments from "../../../src/layers/command/Arguments.ts"

describe("the check of the raw command-line arguments", () => {
  it("returns the position of an argument that is not valid UTF-8, before or after `--`", () => {
    const { positionNotText } = CommandArguments
    assert.isUndefined(positionNotText(["kv", "put", "Zürich", "😀", ""]))
    assert.strictEqual(positionNotText(["kv", "put", "k", "a\u{fffd}b"]), 4)
    assert.strictEqual(positionNotText(["kv", "put", "--", "\ud83d"]), 4)
  })

  it("treats `--json` as a flag only before `--`", () => {
    assert.isTrue(CommandArguments.isJsonAsked(["kv", "get", "--json", "k"]))
    assert.isFalse(CommandArguments.isJsonAsked(["kv", "put", "k", "--", "--json"]))
    assert.isFalse(CommandArguments.isJsonAsked([]))
  })
})
