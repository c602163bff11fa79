/** What is looked at on the command line before it is parsed. */
import { assert, describe, it } from "@effect/vitest"
import * as CommandArguments from "../../../src/layers/command/Arguments.ts"

describe("the command line as it was typed", () => {
  it("an argument that was not UTF-8 is found, wherever it stands", () => {
    const { positionNotText } = CommandArguments
    assert.isUndefined(positionNotText(["kv", "put", "Zürich", "😀", ""]))
    assert.strictEqual(positionNotText(["kv", "put", "k", "a\u{fffd}b"]), 4)
    assert.strictEqual(positionNotText(["kv", "put", "--", "\ud83d"]), 4)
  })

  it("`--json` counts only before `--`", () => {
    assert.isTrue(CommandArguments.isJsonAsked(["kv", "get", "--json", "k"]))
    assert.isFalse(CommandArguments.isJsonAsked(["kv", "put", "k", "--", "--json"]))
    assert.isFalse(CommandArguments.isJsonAsked([]))
  })

  it("a value is literal only after `--`", () => {
    assert.isTrue(CommandArguments.isLastLiteral(["kv", "put", "k", "--", "-"]))
    assert.isTrue(CommandArguments.isLastLiteral(["kv", "put", "--", "k", "-"]))
    assert.isFalse(CommandArguments.isLastLiteral(["kv", "put", "k", "-"]))
    assert.isFalse(CommandArguments.isLastLiteral(["kv", "put", "k", "-", "--"]))
  })
})
