/** What a procedure's command prints after Ctrl-C. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as CommandTree from "../../../src/layers/command/CommandTree.ts"
import * as Interruption from "../../../src/layers/command/Interruption.ts"
import * as Usage from "../../../src/layers/command/Usage.ts"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import { servedNode } from "../../support/ServedNode.ts"

it.each(Object.keys(Interruption.lines))(
  "each command in the table of Ctrl-C messages exists: `%s`",
  async (name) => {
    const line = name.split(" ")
    expect(Usage.of(await CommandTree.load(line), line).command.path).toEqual(["sealog", ...line])
  }
)

it.live(
  "`sealog purge` prints one line on how to resume if it is interrupted, but not if it fails",
  () =>
    Effect.gen(function* () {
      const at = ["--endpoint", (yield* servedNode).address]
      yield* CommandInProcess.run(["upgrade", "finish", ...at])
      const failed = yield* CommandInProcess.run(["purge", "--resume", ...at])
      expect(failed).toMatchObject({ code: 1, stderr: expect.not.stringContaining("interrupted") })
      const running = yield* CommandInProcess.start(["purge", "--grace", "3600", "--json", ...at])
      yield* running.errorLines(1)
      yield* running.interrupt
      const { code, stderr, stdout } = yield* running.end
      expect({ code, stdout }).toEqual({ code: 130, stdout: "" })
      expect(stderr.split("sealog: interrupted: ").slice(1)).toEqual([
        expect.stringMatching(/^the leader finishes.*may be left.*`sealog purge --resume`.*\n$/)
      ])
    })
)
