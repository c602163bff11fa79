/**
 * Loads the KEK from the output of a locally configured command (SPEC §4). You can therefore keep the KEK in
 * any key manager that has a command-line tool.
 *
 * The command must come only from this machine's configuration. A command that hangs is killed, but an agent
 * that it has started may outlive it. An error never contains bytes of the KEK. The command's stderr is
 * passed through unchanged.
 * Proof: `test/layers/encryption/keys/KekProviderCommand.test.ts`.
 */
import { spawn } from "node:child_process"
import { statSync } from "node:fs"
import type { Socket } from "node:net"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as ErrorCode from "../../../domain/ErrorCode.ts"
import { KeyEncryptionKey } from "../../../domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../../domain/encryption/Errors.ts"
import * as KekContent from "../../../domain/encryption/KekContent.ts"
import { KekProvider } from "../../../services/encryption/KekProvider.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"

/**
 * Describes the command that prints the KEK. The node runs the command in a shell, so never pass a command
 * that came from outside this machine's own configuration.
 */
export interface Options {
  /** The command line, run with `/bin/sh -c`. */
  readonly command: string
  /** The command is killed after this time. The default is 30 s. */
  readonly timeoutMillis?: number
  /** The command's environment. The default is the environment of this process. */
  readonly environment?: NodeJS.ProcessEnv
}

type Unusable = Pick<KekUnavailable, "reason" | "detail" | "isTemporary">

const defaultTimeoutMillis = 30_000
/** How long to wait for the end of the output, once the shell has succeeded and a key has arrived. */
const lateOutputMillis = 1_000

/**
 * The exit codes after which another attempt is useless or harmful. 77 is `EX_NOPERM` in `sysexits.h`, for
 * example after a wrong PIN. The shell exits with 126 or 127 if it cannot run the program.
 */
const finalCodes: ReadonlySet<number | null> = new Set([77, 126, 127])

/** Returns up to `bytesMax + 1` bytes of the command's stdout. The extra byte reveals oversized output. */
const runCommand = ({
  command,
  environment = process.env
}: Options): Effect.Effect<Buffer, Unusable> =>
  Effect.callback((resume) => {
    const content = Buffer.allocUnsafeSlow(KekContent.bytesMax + 1)
    let length = 0
    const fail = (detail: string, isTemporary: boolean) => {
      content.fill(0)
      resume(Effect.fail({ reason: "unreachable", detail, isTemporary }))
    }
    const failToStart = (error: unknown): void =>
      fail(`/bin/sh cannot be started (${ErrorCode.of(error)})`, false)
    // The command gets its own process group, so that killing the group also kills the shell's children.
    const start = Result.try(() =>
      spawn("/bin/sh", ["-c", command], {
        stdio: ["ignore", "pipe", "inherit"],
        detached: true,
        env: environment
      })
    )
    // Node throws some failures of a start. It emits the others later, from a child that may have no pipe.
    if (Result.isFailure(start)) return failToStart(start.failure)
    const child = start.success.once("error", failToStart)
    const { pid } = child
    if (pid === undefined) return
    const pipe = child.stdout as Socket
    let isReading = true
    let keyLength = 0
    let timer: NodeJS.Timeout | undefined
    const kill = (): void => {
      pipe.destroy()
      killGroup(pid)
    }
    // The pipe stays open, because an agent would die of writing to a closed pipe.
    const stopReading = (): void => {
      isReading = false
      clearTimeout(timer)
      pipe.unref()
    }
    const succeed = (until: number): void => {
      if (!isReading) return
      stopReading()
      resume(Effect.succeed(content.fill(0, until).subarray(0, until)))
    }
    // A process that outlives the shell may be an agent, or a filter that has yet to print the key.
    const noteKey = (): void => {
      if (child.exitCode !== 0 || !isKey(content.subarray(0, length))) return
      keyLength = length
      timer ??= setTimeout(() => succeed(keyLength), lateOutputMillis)
    }
    pipe.on("data", (piece: Buffer) => {
      if (isReading) length += piece.copy(content, length)
      piece.fill(0)
      if (!isReading) return
      if (length < content.length) return noteKey()
      if (keyLength > 0) return
      // The output is too long for a KEK, and might never end.
      kill()
      succeed(length)
    })
    child.once("exit", (code, signal) => {
      if (!isReading) return
      if (code === 0) return noteKey()
      // Waiting for the pipe could turn a final exit code into a time-out, after which a PIN is tried again.
      stopReading()
      const end = code === null ? `was killed by ${signal}` : `exited with code ${code}`
      fail(`the command ${end}`, !finalCodes.has(code))
    })
    child.once("close", () => succeed(length))
    return Effect.sync(() => {
      // An agent's greeting may have spoiled the answer. The next attempt succeeds if that agent still runs.
      const hasAnswered = child.exitCode === 0 && !isBlank(content.subarray(0, length))
      stopReading()
      content.fill(0)
      if (!hasAnswered) kill()
    })
  })

const isKey = (content: Buffer): boolean =>
  Result.isSuccess(Result.map(KekContent.decode(content), (bytes) => bytes.fill(0)))

const isBlank = (content: Buffer): boolean => content.every((byte) => byte <= 0x20)

const killGroup = (pid: number) => {
  try {
    process.kill(-pid, "SIGKILL")
  } catch {
    // The process group has already exited.
  }
}

const decodeKek = (content: Buffer): Result.Result<KeyEncryptionKey, Unusable> => {
  const result = KekContent.decode(content)
  content.fill(0)
  return Result.mapBoth(result, {
    // A pipeline such as `vault … | base64 -d` hides the failure of its first program, and prints nothing.
    onFailure: (problem) => ({ ...problem, isTemporary: content.length === 0 }),
    onSuccess: (bytes) => new KeyEncryptionKey(bytes)
  })
}

/**
 * Whether a word of the command is the path of a named pipe. A second read of a pipe would hang, or take the
 * KEK that was meant for the next start. A path in `/dev` means another file to the command than to the node.
 */
const hasPipe = (command: string): boolean =>
  command
    .split(/[\s"'<>|;&()=]+/)
    .filter((word) => !word.startsWith("/dev/") || word.startsWith("/dev/shm/"))
    .some((word) => Result.getOrUndefined(Result.try(() => statSync(word)))?.isFIFO() === true)

/**
 * Provides the KEK that a command prints, so that any key manager with a command-line tool can hold the KEK.
 * Loading fails with `KekUnavailable` if the command fails, times out, or does not print a key.
 */
export const layer = (options: Options): Layer.Layer<KekProvider> => {
  const { timeoutMillis = defaultTimeoutMillis } = options
  const source = "the KEK command"
  if (options.command.trim() === "") {
    const advice = "pass a command that prints the KEK"
    const problem = { detail: "the command is empty", advice, isTemporary: false }
    const load = Effect.fail(new KekUnavailable({ source, reason: "wrongSize", ...problem }))
    return Layer.succeed(KekProvider, { source, load })
  }
  const timedOut: Unusable = {
    reason: "unreachable",
    detail: `no answer in ${timeoutMillis} ms`,
    isTemporary: true
  }
  return Layer.sync(KekProvider, () => ({
    source,
    isFixed: hasPipe(options.command),
    load: runCommand(options).pipe(
      (answer) =>
        RunningClock.timeoutOrElse(answer, {
          duration: timeoutMillis,
          orElse: () => Effect.fail(timedOut)
        }),
      Effect.flatMap((content) => Effect.fromResult(decodeKek(content))),
      Effect.mapError((problem) => new KekUnavailable({ source, ...problem }))
    )
  }))
}
