/** Which exit code and which message a failure of a command has. */
import { PassThrough } from "node:stream"
import { assert, describe, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import { RaftUnwrapFailed } from "../../../src/domain/encryption/Errors.ts"
import * as CommandFailure from "../../../src/layers/command/Failure.ts"
import { CommandProcess } from "../../../src/layers/command/Process.ts"
import { NodeHalted } from "../../../src/layers/node/NodeHalted.ts"

const codeOf = (exit: Exit.Exit<unknown, unknown>) => {
  let code: number | undefined
  CommandFailure.teardown(exit, (given) => {
    code = given
  })
  return code
}

describe("the exit code of a command", () => {
  const cause = new RaftUnwrapFailed({
    groupId: 0,
    index: 17,
    term: 2,
    keyId: 5,
    reason: "tagMismatch"
  })
  const halted = new NodeHalted({ cause })

  it("is 70 if the node halted, and the error names the log entry at which it halted (SPEC §11)", () => {
    assert.strictEqual(codeOf(Exit.fail(halted)), 70)
    assert.include(halted.message, "entry 17")
  })

  it("is 70 after a bug, 1 after an expected failure, and 130 after an interruption", () => {
    assert.strictEqual(codeOf(Exit.die(new Error("broken invariant"))), 70)
    assert.strictEqual(codeOf(Exit.fail(new Error("refused"))), 1)
    assert.strictEqual(codeOf(Exit.fail(new CommandFailure.AnswerIsNo())), 1)
    assert.strictEqual(codeOf(Exit.failCause(Cause.interrupt(1))), 130)
    assert.strictEqual(codeOf(Exit.void), 0)
  })
})

it.effect.each([
  [new RangeError("Failed to allocate memory"), /^sealog: out of memory .*free some memory/],
  [new RangeError("offset is out of bounds"), /this is a bug/]
] as const)("a command calls a defect a bug, unless memory ran out: %s", ([defect, expected]) =>
  Effect.gen(function* () {
    const stderr = new PassThrough()
    const reported = Effect.exit(CommandFailure.report(Effect.die(defect)))
    yield* Effect.provideService(reported, CommandProcess, { argv: [], stderr } as never)
    assert.match(String(stderr.read()), expected)
  })
)
