/**
 * Keeps messages out of a snapshot when stdout and stderr are one file or pipe, as after `2>&1`. A restore
 * refuses a file with any other bytes in it.
 *
 * Proof: `test/e2e/SharedOutput.test.ts`.
 */
import { Console } from "node:console"
import { fstatSync } from "node:fs"
import { Writable } from "node:stream"
import * as EffectConsole from "effect/Console"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Limits from "../../domain/Limits.ts"
import * as Arguments from "./Arguments.ts"
import * as Output from "./Output.ts"
import { CommandProcess } from "./Process.ts"
import type { Usage } from "./Usage.ts"

/** Some systems give every pipe the inode 0, which identifies nothing. */
function identityOf(stream: object): string | undefined {
  if (!("fd" in stream)) return undefined
  const stats = Result.try(() => fstatSync(stream.fd as number, { bigint: true }))
  const { dev, ino } = Result.getOrElse(stats, () => ({ dev: 0n, ino: 0n }))
  return ino === 0n ? undefined : `${dev}:${ino}`
}

/** Whether stderr leads to the same file or pipe as stdout. */
export const isShared: Effect.Effect<boolean> = Effect.map(CommandProcess, ({ stderr, stdout }) => {
  const identity = identityOf(stdout)
  return identity !== undefined && identity === identityOf(stderr)
})

/**
 * If `command` saves a snapshot to a shared stream, holds back its messages, and prints them only if it
 * fails. This covers the whole command, because some warnings come before the flags are parsed.
 */
export const protect = Effect.fnUntraced(function* <A, E, R>(
  usage: Usage,
  command: Effect.Effect<A, E, R>
): Effect.fn.Return<A, E, R> {
  const isSave = usage.command.path.slice(1).join(" ") === "snapshot save"
  const isToStdout = isSave && Arguments.valueOf("out", yield* Arguments.typed) === "-"
  return yield* isToStdout && (yield* isShared) ? holdingMessages(command) : command
})

const heldLengthMax = 64 * Limits.kibibyte

const holdingMessages = Effect.fnUntraced(function* <A, E, R>(command: Effect.Effect<A, E, R>) {
  const process = yield* CommandProcess
  const { argv, env, stdout } = process
  let held = ""
  const stderr = new Writable({
    write: (piece: Buffer, _encoding, done) => {
      held = `${held}${piece}`.slice(-heldLengthMax)
      done()
    }
  })
  const quiet: CommandProcess = {
    argv,
    env,
    stdout,
    stderr,
    get stdin() {
      return process.stdin
    }
  }
  return yield* command.pipe(
    Effect.provideService(CommandProcess, quiet),
    Effect.provideService(EffectConsole.Console, new Console({ stdout, stderr })),
    Effect.onError(() => (held === "" ? Effect.void : Effect.ignore(Output.line(held.trimEnd()))))
  )
})
