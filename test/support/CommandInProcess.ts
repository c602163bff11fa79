/**
 * Runs `sealog` commands in the test's process, which saves starting another process.
 *
 * A command sees only the arguments, environment and streams passed here. It inherits nothing from the
 * test's fiber, so it uses the real clock. It has ended only when all its fibers have ended, so it cannot
 * affect the next command. Signals, `process.exit` and children that inherit the streams need a real
 * process: use `NodeProcess.run`. Proof: `test/e2e/InProcess.test.ts`.
 */
import { Console } from "node:console"
import { join } from "node:path"
import { Readable, Writable } from "node:stream"
import * as NodeServices from "@effect/platform-node/NodeServices"
import * as NodeStream from "@effect/platform-node/NodeStream"
import * as EffectConsole from "effect/Console"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as PlatformError from "effect/PlatformError"
import * as Stdio from "effect/Stdio"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import { type Ended, type Launch, ProcessFailure } from "../../scripts/processes/NodeProcess.ts"
import type * as Target from "../../src/domain/server/api/Target.ts"
import { DefaultTarget } from "../../src/layers/command/Client.ts"
import * as CommandLine from "../../src/layers/command/CommandLine.ts"
import * as CommandFailure from "../../src/layers/command/Failure.ts"
import { CommandProcess } from "../../src/layers/command/Process.ts"

export type Given = Pick<Launch, "environment" | "input"> & {
  /** Replaces 127.0.0.1:7070, where a developer's own node may listen. */
  readonly defaultTarget?: Target.Target
  /** Puts the command at a terminal. Runs when the command asks its one question, and returns the answer. */
  readonly answer?: () => string
  /** Replaces services that have a default, such as the clock. */
  readonly services?: Context.Context<never>
}

const noNode: Target.Target = { path: join(import.meta.dirname, "no-node/SOCKET") }

/** Captures what a command writes to a stream. */
const captureOutput = () => {
  const pieces: Array<Buffer> = []
  const stream = new Writable({
    write: (piece: Buffer, _encoding, done) => {
      pieces.push(piece)
      done()
      stream.emit("printed")
    }
  })
  const text = () => Buffer.concat(pieces).toString()
  const lines = (count: number) =>
    Effect.callback<ReadonlyArray<string>>((resume) => {
      const check = () => {
        const parts = text().split("\n")
        if (parts.length > count) resume(Effect.succeed(parts.slice(0, count)))
      }
      stream.on("printed", check)
      check()
      return Effect.sync(() => stream.off("printed", check))
    })
  return { lines, stream, text }
}

/** Tracks the running fibers of one command. */
const trackFibers = () => {
  const fibers = new Set<Fiber.Fiber<unknown, unknown>>()
  let ended = () => {}
  const allEnded = Effect.callback<void>((resume) => {
    ended = () => {
      if (fibers.size === 0) resume(Effect.void)
    }
    ended()
  })
  const supervisor = {
    onStart: (fiber: Fiber.Fiber<unknown, unknown>) => void fibers.add(fiber),
    onEnd: (fiber: Fiber.Fiber<unknown, unknown>) => {
      fibers.delete(fiber)
      ended()
    },
    onBlock: () => {},
    onUnblock: () => {}
  }
  return { fibers, none: allEnded, supervisor }
}

const begin = (
  line: ReadonlyArray<string>,
  { answer, defaultTarget = noNode, environment, input, services = Context.empty() }: Given
) => {
  const [stdout, stderr] = [captureOutput(), captureOutput()]
  const stdin = Readable.from(
    (function* () {
      if (input !== undefined) yield Buffer.from(input)
      if (answer !== undefined) yield Buffer.from(`${answer()}\n`)
    })()
  )
  if (answer !== undefined)
    for (const stream of [stdin, stderr.stream]) Object.assign(stream, { isTTY: true })
  const process: CommandProcess = {
    argv: [globalThis.process.execPath, "sealog", ...line],
    env: { ...globalThis.process.env, ...environment },
    stdin,
    stdout: stdout.stream,
    stderr: stderr.stream
  }
  const stdio = Stdio.layerTest({
    stdin: NodeStream.fromReadable({
      evaluate: () => stdin,
      onError: (cause) =>
        PlatformError.systemError({ module: "Stdio", method: "stdin", _tag: "Unknown", cause })
    })
  })
  const { fibers, none: allEnded, supervisor } = trackFibers()
  const fiber = CommandLine.run.pipe(
    Effect.provide(Layer.merge(NodeServices.layer, stdio)),
    Effect.provideService(CommandProcess, process),
    Effect.provideService(DefaultTarget, defaultTarget),
    Effect.provideService(
      EffectConsole.Console,
      new Console({ stdout: stdout.stream, stderr: stderr.stream })
    ),
    Effect.provideContext(services),
    Effect.withSupervisor(supervisor),
    Effect.runFork
  )
  const endedWith = (exit: Exit.Exit<void, unknown>): Ended => {
    let code = 0
    CommandFailure.teardownOf(process)(exit, (exitCode) => {
      code = exitCode
    })
    return { code, signal: null, stdout: stdout.text(), stderr: stderr.text() }
  }
  return {
    /** Ends the command as SIGINT does. */
    interrupt: Fiber.interrupt(fiber),
    end: Effect.map(Effect.tap(Fiber.await(fiber), allEnded), endedWith),
    fibers,
    lines: stdout.lines,
    errorLines: stderr.lines,
    errorText: stderr.text
  }
}

/** Starts a command. If it is still running when the scope closes, it is interrupted. */
export const start = Effect.fnUntraced(function* (
  line: ReadonlyArray<string>,
  options: Given = {}
) {
  const running = yield* Effect.acquireRelease(
    Effect.sync(() => begin(line, options)),
    ({ interrupt }) => interrupt
  )
  const failure = (reason: string) => new ProcessFailure({ command: `sealog ${line[0]}`, reason })
  const end = Effect.timeoutOrElse(running.end, {
    duration: hangMillis,
    orElse: () =>
      Effect.fail(
        failure(`has not ended within ${hangMillis} ms, ${running.fibers.size} of its fibers run`)
      )
  })
  const whileRunning = <A>(count: number, output: Effect.Effect<A>) =>
    Effect.raceFirst(
      output,
      Effect.flatMap(end, ({ stderr }) =>
        Effect.fail(failure(`ended before it printed ${count} lines: ${stderr.trim()}`))
      )
    )
  return {
    end,
    interrupt: running.interrupt,
    /** Waits for the first `count` lines on stdout. */
    lines: (count: number) => whileRunning(count, running.lines(count)),
    /** Waits for the first `count` lines on stderr. */
    errorLines: (count: number) => whileRunning(count, running.errorLines(count)),
    /** What the command has written to stderr so far. */
    stderr: running.errorText
  }
})

/** Runs one command to its end. */
export const run = (line: ReadonlyArray<string>, options?: Given) =>
  Effect.scoped(Effect.flatMap(start(line, options), ({ end }) => end))
