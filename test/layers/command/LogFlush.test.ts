/** A command that is stopped gives a slow reader of stderr two seconds for the waiting lines. */
import { PassThrough } from "node:stream"
import * as NodeServices from "@effect/platform-node/NodeServices"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import * as CommandLine from "../../../src/layers/command/CommandLine.ts"
import * as LogFlush from "../../../src/layers/command/LogFlush.ts"
import { CommandProcess } from "../../../src/layers/command/Process.ts"

/** A process whose stderr has accepted nothing yet. */
function stalledProcess(...line: Array<string>) {
  const [stdin, stdout] = [new PassThrough(), new PassThrough()]
  const stderr = new PassThrough({ highWaterMark: 1 })
  stderr.write("a line\n")
  return { argv: ["node", "sealog", ...line], env: {}, stdin, stdout, stderr }
}

const endings: Record<string, (stderr: PassThrough) => Effect.Effect<unknown>> = {
  "the reader returns": (stderr) => Effect.sync(() => stderr.resume()),
  "two seconds have passed": () => TestClock.adjust(1)
}

it.effect.each(Object.keys(endings))("an interrupted command ends only when %s", (ending) =>
  Effect.gen(function* () {
    const process = stalledProcess("kv", "put", "a", "--endpoint", "/no-node/SOCKET")
    const command = yield* CommandLine.run.pipe(
      Effect.provide(NodeServices.layer),
      Effect.provideService(CommandProcess, process),
      Effect.forkChild({ startImmediately: true })
    )
    command.interruptUnsafe()
    yield* TestClock.adjust(1_999)
    expect(command.pollUnsafe()).toBeUndefined()
    yield* endings[ending]!(process.stderr)
    yield* Fiber.await(command)
  })
)

it("does not wait if no line is waiting", () => {
  const process = { ...stalledProcess(), stderr: new PassThrough() }
  const exit = Effect.runSyncExit(Effect.provideService(LogFlush.flush, CommandProcess, process))
  expect(exit._tag).toBe("Success")
})
