/** `sealog run` and `sealog lock` report a command that cannot start, without printing a secret. */
import { spawn } from "node:child_process"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as ChildExit from "../../../src/layers/command/ChildExit.ts"

it.live.each([
  ["API_KEY=hunter2", /^API_KEY=… could not be run .*put `env` before it$/],
  ["API_KEY=a/b=\nhunter2 ./server", /^API_KEY=… could not be run .*`env`/],
  [`API_KEY=${"hunter2".repeat(1_000)}`, /^API_KEY=… could not be run/],
  ["./server --token=hunter2", /^\.\/server --token=… could not be run \([^;]*\)$/],
  ["./missing", /^\.\/missing could not be run \([^;]*\)$/]
] as const)("the error names the command, but no value in it (case %#)", ([name, expected]) =>
  Effect.gen(function* () {
    const { message } = yield* Effect.flip(ChildExit.wait(name, () => spawn(name), Effect.void))
    expect(message).toMatch(expected)
    expect(message).not.toContain("hunter2")
  })
)
